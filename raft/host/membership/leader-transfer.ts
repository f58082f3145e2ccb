import type { ReplicaId } from "#proto";
import type { ConfState } from "#raft/core";
import type { Clock } from "#runtime";
import type { Group } from "../group/group.ts";
import type { Registry } from "../group/registry.ts";
import type { Scheduler } from "../group/scheduler.ts";
import type { Failover } from "../liveness/failover.ts";
import { maxLeaderPenalty } from "../liveness/heartbeat-payload.ts";
import type { Liveness } from "../liveness/liveness.ts";

interface LeaderTransferParts {
  readonly registry: Registry;
  readonly scheduler: Scheduler;
  readonly liveness: Liveness;
  readonly failover: Failover;
  readonly clock: Clock;
}

/** Transfers leadership to other replicas (Raft thesis, section 3.10). */
export class LeaderTransfer {
  readonly #parts: LeaderTransferParts;

  constructor(parts: LeaderTransferParts) {
    this.#parts = parts;
  }

  /**
   * Asks the group's leader, local or remote, to transfer leadership to `to`. Does nothing if the target is
   * suspected, or if it is draining (R35) or unhealthy (R39) and this node is not worse off. A failed
   * transfer is costly: the leader rejects proposals for up to an election timeout.
   */
  transfer(group: Group, to: ReplicaId): void {
    const node = group.members.nodeOf(to);
    const limit = Math.max(1, this.#parts.failover.leaderPenalty);
    if (
      node !== undefined &&
      !(this.#parts.liveness.isLive(node) && this.#parts.liveness.leaderPenalty(node) < limit)
    )
      return;
    this.#start(group, to);
  }

  #start(group: Group, to: ReplicaId): void {
    const nowMs = this.#parts.clock.nowMs();
    this.#parts.scheduler.wake(group);
    group.quiescence.noteActivity(nowMs);
    group.core.step({ kind: "transferLeader", to, nowMs });
    this.#parts.scheduler.enqueue(group);
  }

  /**
   * Transfers leadership to a voter of `next`. This replica is leaving, so an unhealthy target is allowed.
   */
  toVoterOf(group: Group, next: ConfState): void {
    const to = this.#successor(group, maxLeaderPenalty, next.voters);
    if (to !== undefined) this.#start(group, to);
  }

  /** Transfers every leadership for which a live voter has a lower leader penalty (R35, R39). */
  transferAll(): void {
    for (const group of this.#parts.registry.all()) {
      if (this.hasSuccessor(group)) this.#parts.failover.queue.wake(group, this.#transferAway);
    }
  }

  readonly #transferAway = (group: Group): void => {
    const to = this.#successor(group, this.#parts.failover.leaderPenalty);
    if (to === undefined || group.core.transferTarget !== 0 || group.installing) return;
    this.#start(group, to);
    this.#parts.scheduler.schedule();
  };

  /** Whether this replica leads and a live voter has a lower leader penalty. */
  hasSuccessor(group: Group): boolean {
    return this.#successor(group, this.#parts.failover.leaderPenalty) !== undefined;
  }

  /** The number of groups whose leadership has yet to be transferred. */
  get remaining(): number {
    let count = 0;
    for (const group of this.#parts.registry.all()) if (this.hasSuccessor(group)) count += 1;
    return count;
  }

  /**
   * Picks the live voter with the lowest leader penalty, breaking ties by the longest log.
   * @param limit - the voter's penalty must be below this
   * @param among - if given, the voter must be one of these
   */
  #successor(group: Group, limit: number, among?: readonly ReplicaId[]): ReplicaId | undefined {
    if (limit === 0 || group.core.role !== "leader") return undefined;
    const { voters, outgoing } = group.conf;
    let best: { readonly id: ReplicaId; readonly leaderPenalty: number; readonly match: number } | undefined;
    for (const [id, { match }] of group.progress) {
      if (id === group.replica || !(voters.includes(id) || outgoing.includes(id))) continue;
      if (among?.includes(id) === false) continue;
      const node = group.members.nodeOf(id);
      if (node === undefined || !this.#parts.liveness.isLive(node)) continue;
      const leaderPenalty = this.#parts.liveness.leaderPenalty(node);
      if (leaderPenalty >= limit) continue;
      const better =
        best === undefined ||
        leaderPenalty < best.leaderPenalty ||
        (leaderPenalty === best.leaderPenalty && match > best.match);
      if (better) best = { id, leaderPenalty, match };
    }
    return best?.id;
  }
}
