import type { NodeId } from "#proto";
import type { HostLimits } from "../config.ts";
import type { Group } from "../group/group.ts";
import type { Liveness } from "../liveness/liveness.ts";
import type { WriteLimit } from "../types.ts";
import { FollowerRate, type LagSample } from "./follower-rate.ts";
import type { LaggingFollower } from "./lagging-follower.ts";
import type { LaggingFollowers } from "./lagging-followers.ts";
import type { LogRetention } from "./log-retention.ts";

/** The rate during a snapshot starts at the one that would fill the rest of the log in this time. */
const fillS = 10;

interface LagLimitsParts {
  readonly limits: HostLimits;
  readonly liveness: Liveness;
  readonly lagging: LaggingFollowers;
  readonly retention: LogRetention;
}

/** Limits the writes of the groups in which a healthy follower lags, so that it catches up (R103). */
export class LagLimits {
  readonly #parts: LagLimitsParts;
  readonly #rates = new Map<NodeId, FollowerRate>();
  readonly #limits = new Map<Group, WriteLimit>();

  constructor(parts: LagLimitsParts) {
    this.#parts = parts;
  }

  get size(): number {
    return this.#limits.size;
  }

  limitOf(group: Group): WriteLimit | undefined {
    return this.#limits.get(group);
  }

  tick(nowMs: number): void {
    const { lagging, liveness, limits } = this.#parts;
    this.#sampleRates(nowMs);
    if (this.size > 0) this.#limits.clear();
    for (const [group, followers] of lagging.groups) {
      for (const follower of followers.values()) {
        const { node } = follower;
        if (!liveness.isHealthy(node, limits.pacedBytesPerSMin)) continue;
        const sustained = this.#rates.get(node)?.bytesPerS ?? Number.POSITIVE_INFINITY;
        const bytesPerS = Math.min(sustained, this.#rateDuringSnapshot(group, follower));
        const lowest = this.#limits.get(group)?.bytesPerS ?? Number.POSITIVE_INFINITY;
        if (bytesPerS < lowest) this.#limits.set(group, { node, bytesPerS });
      }
    }
  }

  #sampleRates(nowMs: number): void {
    const { lagging, limits } = this.#parts;
    const samples = new Map<NodeId, LagSample>();
    for (const followers of lagging.groups.values()) {
      for (const { node, usesLog, lagBytes, acknowledgedBytes } of followers.values()) {
        if (!usesLog) continue;
        const sample = samples.getOrInsert(node, { lagBytes: 0, acknowledgedBytes: 0 });
        if (lagging.isLag(lagBytes)) sample.lagBytes += lagBytes;
        sample.acknowledgedBytes += acknowledgedBytes;
      }
    }
    for (const node of this.#rates.keys()) if (!samples.has(node)) this.#rates.delete(node);
    for (const [node, sample] of samples) {
      const rate = this.#rates.getOrInsertComputed(node, () => new FollowerRate(limits));
      rate.sample(sample, nowMs);
    }
  }

  /**
   * A follower acknowledges no entry during a snapshot, so the rate follows the room in the log instead. It
   * falls with the square of that room in the log's second half, so that the room lasts for a long snapshot.
   */
  #rateDuringSnapshot(group: Group, { replica, lagBytes }: LaggingFollower): number {
    const halfBytes = this.#parts.retention.bytesMaxOf(group) / 2;
    if (lagBytes < halfBytes || !group.outgoing.has(replica)) return Number.POSITIVE_INFINITY;
    const roomShare = 2 - lagBytes / halfBytes;
    return Math.max(this.#parts.limits.pacedBytesPerSMin, (roomShare ** 2 * halfBytes) / fillS);
  }
}
