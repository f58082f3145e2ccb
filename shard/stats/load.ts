import type { ShardDescriptor, ShardRates, Tier } from "#proto";
import type { Clock } from "#runtime";
import { LoadSample } from "./load-sample.ts";

/** Rates are averages over this many seconds. */
const averagedSeconds = 10;
/** Load is sustained if it was there in each of this many complete periods. */
const sustainedPeriods = 3;
const periodSeconds = 2;

interface Second {
  writes: number;
  reads: number;
  misses: number;
  leaderReads: number;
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
  readonly #onRead: (missedMemory: boolean) => void;
  #version = 0;
  #sample = new LoadSample();
  /** Counts by second of the monotonic clock; seconds without a request are absent. */
  readonly #seconds = new Map<number, Second>();

  /** @param onRead - called for each read, for the node's totals */
  constructor(
    clock: Clock,
    shard: { readonly descriptor: ShardDescriptor | undefined },
    onRead: (missedMemory: boolean) => void,
  ) {
    this.#onRead = onRead;
    this.#clock = clock;
    this.#shard = shard;
  }

  /** Keys lately written or read. */
  get sample(): LoadSample {
    this.#followRange();
    return this.#sample;
  }

  addWrite(count = 1): void {
    this.#currentSecond().writes += count;
  }

  /** @param followsLeader - whether the read came to this replica because it leads */
  addRead(missedMemory: boolean, followsLeader = false): void {
    const second = this.#currentSecond();
    second.reads += 1;
    if (missedMemory) second.misses += 1;
    if (followsLeader) second.leaderReads += 1;
    this.#onRead(missedMemory);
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
    let leaderReads = 0;
    const periods = new Array<number>(sustainedPeriods).fill(0);
    for (const [second, counts] of this.#seconds) {
      // The oldest second is partly outside the window.
      const weight = Math.min(1, second + averagedSeconds + 1 - now);
      writes += counts.writes * weight;
      reads += counts.reads * weight;
      misses += counts.misses * weight;
      leaderReads += counts.leaderReads * weight;
      const period = Math.floor((current - 1 - second) / periodSeconds);
      const before = periods[period];
      if (before !== undefined) periods[period] = before + counts.writes + counts.reads;
    }
    if (writes + reads === 0) {
      // An idle shard keeps no keys in memory.
      this.#sample = new LoadSample();
      return undefined;
    }
    return {
      version: this.#version,
      writesPerSecond: writes / averagedSeconds,
      readsPerSecond: reads / averagedSeconds,
      sustainedPerSecond: Math.min(...periods) / periodSeconds,
      ...(misses === 0 ? {} : { missesPerSecond: misses / averagedSeconds }),
      ...(leaderReads === 0 ? {} : { leaderReadsPerSecond: leaderReads / averagedSeconds }),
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
      counts = { writes: 0, reads: 0, misses: 0, leaderReads: 0 };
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
    this.#version = version;
    this.#seconds.clear();
    this.#sample = new LoadSample();
  }
}
