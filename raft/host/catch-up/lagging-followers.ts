import type { ReplicaId } from "#proto";
import type { HostLimits } from "../config.ts";
import type { Group } from "../group/group.ts";
import type { Scheduler } from "../group/scheduler.ts";
import type { Liveness } from "../liveness/liveness.ts";
import { settleMs } from "./follower-rate.ts";
import { bytesAfter, LaggingFollower } from "./lagging-follower.ts";

/** A follower lags from this share of `pacedLagBytes`. Every replica keeps more than that of its log. */
const laggingShare = 1 / 16;
/** A node that is suspected for less than this may be overloaded or restarting. */
const absenceMsMax = 30_000;

interface LaggingFollowersParts {
  readonly limits: HostLimits;
  readonly scheduler: Scheduler;
  readonly liveness: Liveness;
}

/** Finds the lagging followers of the groups that this node leads. It runs on ticks, and never on a write. */
export class LaggingFollowers {
  readonly #parts: LaggingFollowersParts;
  readonly #groups = new Map<Group, Map<ReplicaId, LaggingFollower>>();

  constructor(parts: LaggingFollowersParts) {
    this.#parts = parts;
  }

  /** The groups that have such followers, in the order in which they began to lag. */
  get groups(): ReadonlyMap<Group, ReadonlyMap<ReplicaId, LaggingFollower>> {
    return this.#groups;
  }

  isLag(bytes: number): boolean {
    return bytes > laggingShare * this.#parts.limits.pacedLagBytes;
  }

  tick(nowMs: number): void {
    for (const group of this.#parts.scheduler.active) {
      if (group.role !== "leader" || !this.isLag(group.log.knownBytes)) continue;
      for (const replica of group.members.all()) this.#addIfLagging(group, replica);
    }
    for (const [group, followers] of this.#groups) {
      if (!group.closed) this.#update(group, followers, nowMs);
      if (group.closed || followers.size === 0) this.#groups.delete(group);
    }
  }

  #addIfLagging(group: Group, replica: ReplicaId): void {
    const match = group.core.acknowledgedBy(replica)?.match ?? group.commit;
    if (replica === group.replica || !this.isLag(bytesAfter(group, match))) return;
    const node = group.members.nodeOf(replica);
    if (node === undefined || this.#parts.liveness.suspectedMs(node) > absenceMsMax) return;
    const followers = this.#groups.getOrInsertComputed(group, () => new Map());
    if (!followers.has(replica)) followers.set(replica, new LaggingFollower(group, replica, node));
  }

  #update({ progress }: Group, followers: Map<ReplicaId, LaggingFollower>, nowMs: number): void {
    const { liveness } = this.#parts;
    for (const [replica, follower] of followers) {
      const status = progress.get(replica);
      if (status === undefined || liveness.suspectedMs(follower.node) > absenceMsMax) {
        followers.delete(replica);
        continue;
      }
      follower.update(status, liveness.isLive(follower.node));
      if (!follower.usesLog || this.isLag(follower.lagBytes)) follower.laggedMs = nowMs;
      else if (nowMs - follower.laggedMs > settleMs) followers.delete(replica);
    }
  }
}
