import type { DiskCondition } from "#proto";
import type { Clock, Logger } from "#runtime";
import { type Engine, type FreeSpaceLevel, freeSpaceLevelOf, lowSpaceThresholdBytes } from "#storage";
import type { HostLimits, HostTiming } from "../config.ts";
import type { Writer } from "../io/writer.ts";
import type { RoundTripReport } from "./heartbeat-payload.ts";
import type { Liveness } from "./liveness.ts";
import { SlowNode, type Slowness } from "./slow-node.ts";
import { SlowSyncs } from "./slow-syncs.ts";

/** Ticks between checks of free space. A disk can fill at a gigabyte per second. */
const ticksPerSpace = 4;
/** Heartbeat intervals between checks of sync latency. */
const heartbeatsPerSyncs = 10;
/** Heartbeat intervals in one window of round trips. */
const heartbeatsPerWindow = 40;
/**
 * Cold nodes may have disks of very different kinds, so their syncs count as slow only from this multiple of
 * `slowSyncMs`.
 */
const coldFactor = 5;
/** A store that accepts almost no writes is slow after this many heartbeat intervals, and for this many. */
const slowTablesHeartbeats = { after: 20, lasts: 100 };

interface HealthParts {
  readonly engine: Engine;
  readonly clock: Clock;
  readonly writer: Writer;
  readonly liveness: Liveness;
  readonly logger: Logger;
  readonly timing: HostTiming;
  readonly limits: HostLimits;
  readonly isCold?: () => boolean;
  readonly isCpuBound?: () => boolean;
}

/**
 * Monitors this node's disk for low space, slow syncs and compaction debt, and its round trips to its peers.
 * An unhealthy node gives up leadership (R39).
 */
export class Health {
  readonly #parts: HealthParts;
  #cold = false;
  #syncs: SlowSyncs;
  readonly #spaceEveryMs: number;
  readonly #syncsEveryMs: number;
  #space: FreeSpaceLevel = "enough";
  #spareBytes = 0;
  #syncMs: number | undefined;
  #spaceAtMs = Number.NEGATIVE_INFINITY;
  #syncsAtMs: number;
  /** The most by which a check has been late, beyond one tick, since the last sample of the syncs. */
  #stallMs = 0;
  /** Since when the store has accepted almost no writes, unlike those of most peers. */
  #laggingSinceMs: number | undefined;
  /** Defined while the disk is slow for that reason. */
  #slowTablesUntilMs: number | undefined;
  readonly #slowNode: SlowNode;
  #windowAtMs: number;
  /** Whether the process was CPU-bound at any check of the current window of round trips. */
  #wasCpuBound = false;

  constructor(parts: HealthParts) {
    this.#parts = parts;
    const { tickMs, heartbeatMs, slowSyncMs } = parts.timing;
    this.#syncs = new SlowSyncs(slowSyncMs);
    this.#spaceEveryMs = ticksPerSpace * tickMs;
    this.#syncsEveryMs = heartbeatsPerSyncs * heartbeatMs;
    this.#syncsAtMs = parts.clock.nowMs();
    this.#slowNode = new SlowNode(parts.timing.slowRoundTripMs);
    this.#windowAtMs = parts.clock.nowMs();
  }

  get ailment(): DiskCondition | undefined {
    if (this.#space === "none") return "no_space";
    if (this.#space === "low") return "low_space";
    return this.#syncs.slow || this.#slowTablesUntilMs !== undefined ? "slow_disk" : undefined;
  }

  /** Defined while this node is much slower than its peers. */
  get slowness(): Slowness | undefined {
    return this.#slowNode.slowness;
  }

  /** The recent round trips to the peers, which they compare with their own. */
  get roundTrips(): RoundTripReport | undefined {
    return this.#slowNode.report;
  }

  /** The free space above the low-space threshold; negative below it. */
  get spareBytes(): number {
    return this.#spareBytes;
  }

  /** The rate of writes that this node's store accepts (R102). */
  get writeBytesPerS(): number {
    return this.#parts.writer.pressure.bytesPerS;
  }

  /** Recent sync latency in ms; undefined before the first sync. */
  get syncMs(): number | undefined {
    return this.#syncMs;
  }

  /** Whether this node's disk is judged as one of the cold tier. */
  get cold(): boolean {
    return this.#cold;
  }

  /**
   * Runs on every tick.
   * @param lateMs - the time since the tick was due
   * @returns whether `ailment` changed, or the node became slow or recovered
   */
  check(lateMs: number): boolean {
    const nowMs = this.#parts.clock.nowMs();
    this.#stallMs = Math.max(this.#stallMs, lateMs - this.#parts.timing.tickMs);
    const hasDiskChanged = this.#checkDisk(nowMs);
    return this.#checkRoundTrips(nowMs) || hasDiskChanged;
  }

  #checkRoundTrips(nowMs: number): boolean {
    const { isCpuBound, timing, liveness, logger } = this.#parts;
    this.#wasCpuBound ||= isCpuBound?.() ?? false;
    if (nowMs - this.#windowAtMs < heartbeatsPerWindow * timing.heartbeatMs) return false;
    this.#windowAtMs = nowMs;
    const wasSlow = this.slowness !== undefined;
    this.#slowNode.sample(liveness.takeRoundTrips(this.#cold), this.#wasCpuBound);
    this.#wasCpuBound = false;
    const { slowness } = this;
    if ((slowness !== undefined) === wasSlow) return false;
    if (slowness === undefined) logger.info({}, "node is no longer slower than its peers");
    else logger.warn({ ...slowness }, "node is much slower than its peers; transferring leaderships");
    return true;
  }

  #checkDisk(nowMs: number): boolean {
    const { engine, writer, logger } = this.#parts;
    const before = this.ailment;
    this.#followTier();
    this.#checkDebt(nowMs);
    if (nowMs - this.#spaceAtMs >= this.#spaceEveryMs) {
      this.#spaceAtMs = nowMs;
      const space = engine.diskSpace();
      this.#space = freeSpaceLevelOf(space, this.#space);
      this.#spareBytes = space.freeBytes - lowSpaceThresholdBytes(space.totalBytes, space.marginBytes);
    }
    if (nowMs - this.#syncsAtMs >= this.#syncsEveryMs) {
      this.#syncsAtMs = nowMs;
      this.#checkSyncs();
    }
    const { ailment } = this;
    if (ailment === before) return false;
    const { freeBytes } = engine.diskSpace();
    const found = { ailment, syncMs: this.#syncMs, freeBytes, debtShare: writer.pressure.debtShare };
    if (ailment === undefined) logger.info(found, "disk has recovered");
    else logger.warn(found, "disk is unhealthy; transferring leaderships");
    return true;
  }

  /** A verdict that was reached by the other tier's standard is void. */
  #followTier(): void {
    const cold = this.#parts.isCold?.() ?? false;
    if (cold === this.#cold) return;
    this.#cold = cold;
    this.#syncs = new SlowSyncs(this.#parts.timing.slowSyncMs * (cold ? coldFactor : 1));
  }

  /** Debt that most peers have too is overload, which moving the leaders would not relieve. */
  #checkDebt(nowMs: number): void {
    const { limits, liveness, timing } = this.#parts;
    const { pacedBytesPerSMin } = limits;
    const isLagging =
      this.writeBytesPerS < pacedBytesPerSMin && liveness.mostAccept(pacedBytesPerSMin, this.#cold);
    this.#laggingSinceMs = isLagging ? (this.#laggingSinceMs ?? nowMs) : undefined;
    if (nowMs - (this.#laggingSinceMs ?? nowMs) >= slowTablesHeartbeats.after * timing.heartbeatMs)
      this.#slowTablesUntilMs = nowMs + slowTablesHeartbeats.lasts * timing.heartbeatMs;
    else if (nowMs >= (this.#slowTablesUntilMs ?? nowMs)) this.#slowTablesUntilMs = undefined;
  }

  #checkSyncs(): void {
    const syncMs = this.#parts.writer.takeSyncMs();
    if (syncMs !== undefined) {
      this.#syncMs = syncMs;
      this.#syncs.sample(syncMs, this.#parts.liveness.syncsMs(this.#cold), this.#stallMs);
    }
    this.#stallMs = 0;
    // An idle node does not sync, so it needs a probe to detect that the disk has recovered.
    if (this.#syncs.slow) this.#parts.writer.probeSync();
  }
}
