import type { ReplicaId } from "#proto";
import type { ConfState } from "#raft/core";
import type { Clock } from "#runtime";
import type { Group } from "../group/group.ts";
import type { Registry } from "../group/registry.ts";
import type { Agenda } from "../group/scheduler.ts";
import type { Failover } from "../liveness/failover.ts";
import { type Liveness, mostReluctant } from "../liveness/liveness.ts";

/** Transfers leadership to other replicas (Raft thesis, section 3.10). */
export class HandOver {
  readonly #registry: Registry;
  readonly #agenda: Agenda;
  readonly #liveness: Liveness;
  readonly #failover: Failover;
  readonly #clock: Clock;

  constructor(parts: {
    readonly registry: Registry;
    readonly agenda: Agenda;
    readonly liveness: Liveness;
    readonly failover: Failover;
    readonly clock: Clock;
  }) {
    this.#registry = parts.registry;
    this.#agenda = parts.agenda;
    this.#liveness = parts.liveness;
    this.#failover = parts.failover;
    this.#clock = parts.clock;
  }

  /**
   * Asks the group's leader, local or remote, to transfer leadership to `to`. Does nothing if the target is suspected,
   * or if it is draining (R35) or unhealthy (R39) and this node is not worse off. A failed transfer is costly: the
   * leader rejects proposals for up to an election timeout.
   */
  transfer(group: Group, to: ReplicaId): void {
    const node = group.members.nodeOf(to);
    const limit = Math.max(1, this.#failover.reluctance);
    if (node !== undefined && !(this.#liveness.isLive(node) && this.#liveness.reluctance(node) < limit))
      return;
    this.#ask(group, to);
  }

  #ask(group: Group, to: ReplicaId): void {
    const nowMs = this.#clock.nowMs();
    this.#agenda.wake(group);
    group.quiescence.busy(nowMs);
    group.core.step({ kind: "transferLeader", to, nowMs });
    this.#agenda.mark(group);
  }

  /**
   * Transfers leadership to a voter of `next`. This replica is leaving, so a target with an unhealthy disk is allowed.
   */
  toVoterOf(group: Group, next: ConfState): void {
    const to = this.#successor(group, mostReluctant, next.voters);
    if (to !== undefined) this.#ask(group, to);
  }

  /** Transfers every leadership for which a live voter has a lower leader penalty (R35, R39). */
  all(): void {
    for (const group of this.#registry.all()) {
      const to = this.#successor(group, this.#failover.reluctance);
      if (to === undefined || group.core.transferTarget !== 0 || group.installing) continue;
      this.#ask(group, to);
      this.#agenda.schedule();
    }
  }

  /** Whether this replica leads and a live voter has a lower leader penalty. */
  givesAway(group: Group): boolean {
    return this.#successor(group, this.#failover.reluctance) !== undefined;
  }

  /** The number of groups whose leadership has yet to be transferred. */
  get left(): number {
    let count = 0;
    for (const group of this.#registry.all()) if (this.givesAway(group)) count += 1;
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
    let best: { readonly id: ReplicaId; readonly reluctance: number; readonly match: number } | undefined;
    for (const [id, { match }] of group.progress) {
      if (id === group.replica || !(voters.includes(id) || outgoing.includes(id))) continue;
      if (among?.includes(id) === false) continue;
      const node = group.members.nodeOf(id);
      if (node === undefined || !this.#liveness.isLive(node)) continue;
      const reluctance = this.#liveness.reluctance(node);
      if (reluctance >= limit) continue;
      const better =
        best === undefined ||
        reluctance < best.reluctance ||
        (reluctance === best.reluctance && match > best.match);
      if (better) best = { id, reluctance, match };
    }
    return best?.id;
  }
}
