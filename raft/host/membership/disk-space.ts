import type { ReplicaId } from "#proto";
import { isQuorum } from "#raft/core";
import type { Group } from "../group/group.ts";
import type { Health } from "../liveness/health.ts";
import type { Liveness } from "../liveness/liveness.ts";
import type { RoomToGrow } from "../types.ts";
import type { HandOver } from "./leader-transfer.ts";

/** Tracks whether the disks of a group's replicas have space for more writes (R36, R39; ADR 12). */
export class GroupRoom {
  readonly #liveness: Liveness;
  readonly #health: Health;
  readonly #handOver: HandOver;
  /** Groups in which replication to some follower is paused. */
  readonly #keeping: WeakSet<Group> = new WeakSet();

  constructor(parts: {
    readonly liveness: Liveness;
    readonly health: Health;
    readonly handOver: HandOver;
  }) {
    this.#liveness = parts.liveness;
    this.#health = parts.health;
    this.#handOver = parts.handOver;
  }

  /** The space status of a group that this node leads. Takes constant time while no disk is full. */
  of(group: Group): RoomToGrow {
    const { ailment } = this.#health;
    if (ailment === "low_space" || ailment === "no_space")
      return this.#handOver.givesAway(group) ? "elsewhere" : "none";
    return this.#liveness.anyWithoutSpace && !this.#commitsWithout(group) ? "none" : "enough";
  }

  /**
   * Pauses replication to followers whose disks are full, provided that the other voters form a quorum. Runs on every
   * tick, on followers too: a newly elected leader would otherwise send the full follower its backlog at once.
   */
  tend(group: Group): void {
    const isKeeping = this.#keeping.has(group);
    if (!isKeeping && !this.#liveness.anyWithoutSpace) return;
    const mayKeep = this.#commitsWithout(group);
    let keeps = false;
    for (const id of group.members.all()) {
      if (id === group.replica) continue;
      const held = mayKeep && !this.#hasSpace(group, id);
      keeps ||= held;
      group.core.step({ kind: "hold", id, held });
    }
    if (keeps) this.#keeping.add(group);
    else this.#keeping.delete(group);
  }

  /** Whether this replica and the live replicas with free space form a quorum. */
  #commitsWithout(group: Group): boolean {
    const { voters, outgoing } = group.conf;
    return isQuorum(voters, outgoing, (id) => {
      if (id === group.replica) return true;
      return this.#liveness.isLive(group.members.nodeOf(id)) && this.#hasSpace(group, id);
    });
  }

  #hasSpace(group: Group, id: ReplicaId): boolean {
    const node = group.members.nodeOf(id);
    return node === undefined || this.#liveness.beat(node)?.ailment !== "no_space";
  }
}
