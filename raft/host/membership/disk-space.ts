import type { ReplicaId } from "#proto";
import { isQuorum } from "#raft/core";
import type { Group } from "../group/group.ts";
import type { Health } from "../liveness/health.ts";
import type { Liveness } from "../liveness/liveness.ts";
import type { RoomToGrow } from "../types.ts";
import type { HandOver } from "./leader-transfer.ts";

/** Whether there is room for what a group writes, on the disks of its replicas (R36, R39; ADR 12). */
export class GroupRoom {
  readonly #liveness: Liveness;
  readonly #health: Health;
  readonly #handOver: HandOver;
  /** Groups that keep entries back from somebody. */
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

  /** Of a group that is led here. Costs nothing while all disks have room. */
  of(group: Group): RoomToGrow {
    const { ailment } = this.#health;
    if (ailment === "low_space" || ailment === "no_space")
      return this.#handOver.givesAway(group) ? "elsewhere" : "none";
    return this.#liveness.anyWithoutSpace && !this.#commitsWithout(group) ? "none" : "enough";
  }

  /**
   * Once a tick: followers without room get no entries as long as the group commits without them. Whoever leads next knows it
   * beforehand, or its first message would bring them all that they lack.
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

  /** Whether those that are live and have room are a quorum, this replica counted in any case. */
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
