import type { ReplicaId } from "#proto";
import type { ConfState } from "#raft/core";
import type { Clock } from "#runtime";
import type { Group } from "../group/group.ts";
import type { Registry } from "../group/registry.ts";
import type { Agenda } from "../group/scheduler.ts";
import type { Failover } from "../liveness/failover.ts";
import { type Liveness, mostReluctant } from "../liveness/liveness.ts";

/** Gives leaderships to other replicas (thesis 3.10). */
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
   * Asks the group's leader, this one or another, to let `to` lead. Not on a node that is draining (R35), has a sick
   * disk (R39) or seems gone, unless this one is worse off: the leader takes no proposals until the target leads or an
   * election timeout is over.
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

  /** Gives leadership to one who stays a voter in `next`: this replica leaves, so a sick disk there is no reason not to. */
  toVoterOf(group: Group, next: ConfState): void {
    const to = this.#successor(group, mostReluctant, next.voters);
    if (to !== undefined) this.#ask(group, to);
  }

  /** R35, R39: gives away every leadership that another live voter should rather have. */
  all(): void {
    for (const group of this.#registry.all()) {
      const to = this.#successor(group, this.#failover.reluctance);
      if (to === undefined || group.core.transferTarget !== 0 || group.installing) continue;
      this.#ask(group, to);
      this.#agenda.schedule();
    }
  }

  /** Whether another live voter should rather lead. */
  givesAway(group: Group): boolean {
    return this.#successor(group, this.#failover.reluctance) !== undefined;
  }

  /** Groups this node leads although another live voter should. */
  get left(): number {
    let count = 0;
    for (const group of this.#registry.all()) if (this.givesAway(group)) count += 1;
    return count;
  }

  /**
   * The live voter that wants to lead most, and of equals has the longest log; undefined when none could lead in this
   * leader's stead.
   * @param limit - only one whose reluctance is below
   * @param among - only one of these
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
