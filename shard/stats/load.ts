import type { Indivisibility, Partition, ShardDescriptor, ShardRates, Tier } from "#proto";
import type { Clock } from "#runtime";
import { loadBoundaries } from "./load-boundaries.ts";
import { LoadSample } from "./load-sample.ts";
import { applyUs, forwardUs, proposeUs, type ReplicaWork, routerUs } from "./work.ts";

/** Rates are averages over this many seconds. */
const averagedSeconds = 10;
/** Load is sustained if it was there in each of this many complete periods. */
const sustainedPeriods = 3;
const periodSeconds = 2;
/** The least time over which work is averaged, so that the first requests after a split do not count more. */
const workSecondsMin = 2;

type Work = { -readonly [Part in keyof ReplicaWork]: number };

interface Second extends Work {
  writes: number;
  reads: number;
  misses: number;
}

/** A read that a replica has served. */
export interface ServedRead {
  readonly missedMemory: boolean;
  /** Its cost in the replica and in the router; see `work.ts`. */
  readonly shardUs: number;
  readonly routerUs: number;
  /** It came from this node's own router. */
  readonly isLocal: boolean;
  /** Its router has chosen this replica because it leads. */
  readonly followsLeader: boolean;
}

/** Receives what counts for the node's totals. */
export interface LoadEvents {
  read(missedMemory: boolean): void;
  /** @param us - an estimate; see `work.ts` */
  work(us: number): void;
}

/** The reads that a node has served since it started: from memory, and from its disk in each tier. */
export type ReadCounts = Record<"hot" | Tier, number>;

/**
 * The requests that this replica has served for its shard's present range. A split or merge discards them:
 * they were for other keys, and would make placement split the shard again. Plain arithmetic, since placement
 * decides by it (R37).
 */
export class ShardLoad {
  readonly #clock: Clock;
  readonly #shard: { readonly descriptor: ShardDescriptor | undefined };
  readonly #events: LoadEvents;
  #version = 0;
  /** Since when the present range has been counted, in seconds of the monotonic clock. */
  #sinceSecond = 0;
  #sample = new LoadSample();
  #verdict:
    | { readonly sample: LoadSample; readonly atMs: number; readonly reason: Indivisibility | undefined }
    | undefined;
  /** Counts by second of the monotonic clock; seconds without a request are absent. */
  readonly #seconds = new Map<number, Second>();

  constructor(clock: Clock, shard: { readonly descriptor: ShardDescriptor | undefined }, events: LoadEvents) {
    this.#events = events;
    this.#clock = clock;
    this.#shard = shard;
  }

  /** Keys lately written or read. */
  get sample(): LoadSample {
    this.#followRange();
    return this.#sample;
  }

  /**
   * Counts a command that this replica has proposed.
   * @param count - its operations
   * @param isLocal - it came from this node's own router
   */
  addWrite(count: number, bytes: number, isLocal: boolean): void {
    const second = this.#currentSecond();
    second.writes += count;
    second.leaderUs += proposeUs(bytes);
    second.applyUs += applyUs(bytes);
    if (isLocal) second.routerUs += count * routerUs.write;
    this.#events.work(proposeUs(bytes));
  }

  addRead(read: ServedRead): void {
    const second = this.#currentSecond();
    second.reads += 1;
    if (read.missedMemory) second.misses += 1;
    if (read.followsLeader) second.leaderUs += read.shardUs;
    else if (read.isLocal) {
      second.localReadUs += read.shardUs - forwardUs;
      second.routerUs += forwardUs;
    } else second.remoteReadUs += read.shardUs;
    if (read.isLocal) second.routerUs += read.routerUs;
    this.#events.read(read.missedMemory);
    this.#events.work(read.shardUs);
  }

  /** Why no boundary divides the sampled requests, if that is so. A search takes milliseconds (R13). */
  indivisibility(partition: Partition): Indivisibility | undefined {
    const { sample } = this;
    const nowMs = this.#clock.nowMs();
    if (this.#verdict?.sample !== sample || nowMs - this.#verdict.atMs >= averagedSeconds * 1000) {
      // A new range has too few samples so far.
      if (nowMs / 1000 - this.#sinceSecond < sustainedPeriods * periodSeconds) return undefined;
      const found = loadBoundaries(sample.keys, 2, partition);
      this.#verdict = { sample, atMs: nowMs, reason: found.kind === "blocked" ? found.reason : undefined };
    }
    return this.#verdict.reason;
  }

  /** The work of the requests of `rates`. After a split or merge, it is the average since then. */
  work(): ReplicaWork {
    const now = this.#clock.nowMs() / 1000;
    const seconds = Math.min(averagedSeconds, Math.max(workSecondsMin, now - this.#sinceSecond));
    const sum = noWork();
    for (const [second, counts] of this.#seconds) {
      const weight = weightOf(second, now) / seconds;
      sum.leaderUs += counts.leaderUs * weight;
      sum.applyUs += counts.applyUs * weight;
      sum.remoteReadUs += counts.remoteReadUs * weight;
      sum.localReadUs += counts.localReadUs * weight;
      sum.routerUs += counts.routerUs * weight;
    }
    return sum;
  }

  /** The shard's rates; undefined while there is no load. */
  rates(): ShardRates | undefined {
    this.#followRange();
    if (this.#seconds.size === 0) return undefined;
    const now = this.#clock.nowMs() / 1000;
    const current = Math.floor(now);
    this.#forgetBefore(current - averagedSeconds);
    let writes = 0;
    let reads = 0;
    let misses = 0;
    const periods = new Array<number>(sustainedPeriods).fill(0);
    for (const [second, counts] of this.#seconds) {
      const weight = weightOf(second, now);
      writes += counts.writes * weight;
      reads += counts.reads * weight;
      misses += counts.misses * weight;
      const period = Math.floor((current - 1 - second) / periodSeconds);
      const before = periods[period];
      if (before !== undefined) periods[period] = before + counts.writes + counts.reads;
    }
    if (writes + reads === 0) {
      // An idle shard keeps no keys in memory.
      this.#sample = new LoadSample();
      this.#verdict = undefined;
      return undefined;
    }
    return {
      version: this.#version,
      writesPerSecond: writes / averagedSeconds,
      readsPerSecond: reads / averagedSeconds,
      sustainedPerSecond: Math.min(...periods) / periodSeconds,
      ...(misses === 0 ? {} : { missesPerSecond: misses / averagedSeconds }),
    };
  }

  #currentSecond(): Second {
    this.#followRange();
    const second = Math.floor(this.#clock.nowMs() / 1000);
    let counts = this.#seconds.get(second);
    if (counts === undefined) {
      this.#forgetBefore(second - averagedSeconds);
      const previous = this.#seconds.get(second - 1);
      this.#sample.adaptTo((previous?.writes ?? 0) + (previous?.reads ?? 0));
      counts = { writes: 0, reads: 0, misses: 0, ...noWork() };
      this.#seconds.set(second, counts);
    }
    return counts;
  }

  #forgetBefore(oldest: number): void {
    for (const second of this.#seconds.keys()) if (second < oldest) this.#seconds.delete(second);
  }

  #followRange(): void {
    const version = this.#shard.descriptor?.epoch.version ?? 0;
    if (version === this.#version) return;
    this.#sinceSecond = this.#clock.nowMs() / 1000;
    this.#version = version;
    this.#seconds.clear();
    this.#sample = new LoadSample();
  }
}

/** The oldest second is partly outside the window. */
function weightOf(second: number, now: number): number {
  return Math.min(1, second + averagedSeconds + 1 - now);
}

function noWork(): Work {
  return { leaderUs: 0, applyUs: 0, remoteReadUs: 0, localReadUs: 0, routerUs: 0 };
}
