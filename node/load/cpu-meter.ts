import type { NodeCpu, ReplicaCpu } from "#proto";
import type { RouterLoad, RouterStats } from "#router/routing";
import type { Clock } from "#runtime";
import { type ReplicaWork, routerUs } from "#shard";
import type { CpuCounters, CpuSource } from "./cpu-source.ts";

/** Reports may follow each other faster than this. A shorter period would only add noise. */
const periodMsMin = 400;
/** The time over which a report averages. It equals that of the replicas' work. */
const averagedMs = 10_000;
/** The time over which `isSaturated` averages. Callers spread their reads by it, so it must react soon. */
const recentMs = 1_000;
/** From this busy share on, the node asks its callers to read from other replicas. */
const saturatedShare = 0.9;
/** From this share of its capacity on, a node's own CPU time explains its delays (R39). */
const cpuBoundShare = 0.6;
/** A node is contended if other processes leave fewer cores free than this share of its capacity. */
const spareShareMin = 0.25;
/** With less estimated work, in µs per second, the requests do not explain all of a node's CPU time. */
const idleUsPerSecond = 5_000;
/** The highest ratio of measured to estimated time. Beyond it, other work than requests must be the cause. */
const scaleMax = 12;

interface Sample extends CpuCounters {
  readonly atMs: number;
  /** The estimated work of the replicas and the router since the start. */
  readonly workUs: number;
  /** The router's requests since the start, and those of them that a client has sent here by its routes. */
  readonly requests: number;
  readonly routed: number;
}

export interface CpuMeterParts {
  readonly clock: Pick<Clock, "nowMs">;
  readonly source: CpuSource;
  readonly shards: { readonly workUs: number };
  readonly router: { readonly stats: RouterStats; readonly load: RouterLoad };
}

/**
 * Measures how busy this node is, and divides that among its replicas by their estimated work (ADR 116). It
 * has no timer: the node samples it whenever a report to placement is due.
 */
export class CpuMeter {
  readonly #parts: CpuMeterParts;
  /** The samples of the last `averagedMs`, and the one before them. Oldest first. */
  readonly #samples: Sample[] = [];
  #cpu: NodeCpu = { cores: 0, capacityCores: 1 };
  #isCpuBound = false;
  #isSaturated = false;
  /** The measured cores for each estimated µs per second. */
  #coresPerUs = 0;
  /** The share of the router's requests whose clients follow the shards to other nodes. */
  #routedShare = 0;

  constructor(parts: CpuMeterParts) {
    this.#parts = parts;
  }

  /** The average over `averagedMs`, as of the last sample. */
  get average(): NodeCpu {
    return this.#cpu;
  }

  /** Its busy cores, as a share of the node's capacity. */
  get busyShare(): number {
    return this.#cpu.cores / this.#cpu.capacityCores;
  }

  /**
   * Whether the process's own work has just taken most of its capacity. A process that is paused or starved
   * has a busy event loop too, but gets little CPU time.
   */
  get isCpuBound(): boolean {
    return this.#isCpuBound;
  }

  /**
   * Whether this node has just reached its own limit. A read at a follower costs more in total, so a node
   * whose machine other processes have filled does not ask for that.
   */
  get isSaturated(): boolean {
    return this.#isSaturated;
  }

  /** Takes a sample if one is due. No other method changes what the meter reports. */
  sample(): void {
    const atMs = this.#parts.clock.nowMs();
    const samples = this.#samples;
    if (atMs - (samples.at(-1)?.atMs ?? Number.NEGATIVE_INFINITY) < periodMsMin) return;
    const now = this.#readCounters(atMs);
    while (atMs - (samples[1]?.atMs ?? atMs) >= averagedMs) samples.shift();
    const [oldest] = samples;
    const recent = samples.findLast((sample) => atMs - sample.atMs >= recentMs) ?? oldest;
    samples.push(now);
    if (oldest === undefined || recent === undefined) return;
    this.#isCpuBound = (now.usedMs - recent.usedMs) / (atMs - recent.atMs) >= cpuBoundShare * capacityOf(now);
    this.#isSaturated = this.#isCpuBound && busyShare(recent, now) >= saturatedShare && !isContended(now);
    this.#average(oldest, now);
  }

  /** Converts a replica's estimated work into its part of the last measurement. */
  attribute(work: ReplicaWork, isLeader: boolean): ReplicaCpu {
    const routedShare = this.#routedShare;
    const routedUs = routedShare * (work.localReadUs + work.routerUs);
    const readUs = work.remoteReadUs + (1 - routedShare) * work.localReadUs;
    return {
      leaderCores: this.#coresPerUs * (work.leaderUs + (isLeader ? routedUs : 0)),
      applyCores: this.#coresPerUs * work.applyUs,
      readCores: this.#coresPerUs * (readUs + (isLeader ? 0 : routedUs)),
    };
  }

  #readCounters(atMs: number): Sample {
    const { source, shards, router } = this.#parts;
    const { reads, writes, scans } = router.stats;
    const workUs = shards.workUs + reads * routerUs.read + writes * routerUs.write + scans * routerUs.scan;
    const requests = reads + writes + scans;
    return { ...source(workUs), atMs, workUs, requests, routed: router.load.routedOperations };
  }

  #average(oldest: Sample, now: Sample): void {
    const capacityCores = capacityOf(now);
    const cores = busyShare(oldest, now) * capacityCores;
    const contended = this.#samples.filter(isContended).length;
    this.#cpu = { cores, capacityCores, ...(2 * contended > this.#samples.length && { isContended: true }) };
    const workUsPerSecond = (1000 * (now.workUs - oldest.workUs)) / (now.atMs - oldest.atMs);
    // Both times have the same floor. Otherwise equal replicas on two idle nodes would report unequal loads.
    const usedUsPerSecond = Math.max(idleUsPerSecond, 1_000_000 * cores);
    const scale = usedUsPerSecond / Math.max(idleUsPerSecond, workUsPerSecond);
    this.#coresPerUs = Math.min(scale, scaleMax) / 1_000_000;
    const requests = Math.max(1, now.requests - oldest.requests);
    this.#routedShare = Math.min(1, (now.routed - oldest.routed) / requests);
  }
}

function capacityOf({ quotaCores }: CpuCounters): number {
  return Math.min(1, quotaCores);
}

function isContended(sample: CpuCounters): boolean {
  return sample.spareCores < spareShareMin * capacityOf(sample);
}

/** The event loop and the quota each limit a node. The one that is nearer to its limit counts. */
function busyShare(from: Sample, to: Sample): number {
  const ms = to.atMs - from.atMs;
  const ofLoop = (to.loopBusyMs - from.loopBusyMs) / ms;
  const ofQuota = (to.usedMs - from.usedMs) / ms / to.quotaCores;
  return Math.min(1, Math.max(0, ofLoop, ofQuota));
}
