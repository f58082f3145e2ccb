import type { ReplicaId } from "#proto";
import { isQuorum } from "#raft/core";
import type { Group } from "../group/group.ts";
import type { Health } from "../liveness/health.ts";
import type { Liveness } from "../liveness/liveness.ts";
import type { GroupSpaceStatus } from "../types.ts";
import type { LeaderTransfer } from "./leader-transfer.ts";

/** Tracks whether the disks of a group's replicas have space for more writes (R36, R39; ADR 12). */
export class GroupDiskSpace {
  readonly #liveness: Liveness;
  readonly #health: Health;
  readonly #transfers: LeaderTransfer;
  /** Groups in which replication to some follower is paused. */
  readonly #pausing: WeakSet<Group> = new WeakSet();

  constructor(parts: {
    readonly liveness: Liveness;
    readonly health: Health;
    readonly transfers: LeaderTransfer;
  }) {
    this.#liveness = parts.liveness;
    this.#health = parts.health;
    this.#transfers = parts.transfers;
  }

  /** The space status of a group that this node leads. Takes constant time while no disk is full. */
  statusOf(group: Group): GroupSpaceStatus {
    const { ailment } = this.#health;
    if (ailment === "low_space" || ailment === "no_space")
      return this.#transfers.hasSuccessor(group) ? "elsewhere" : "none";
    return this.#liveness.anyWithoutSpace && !this.#hasQuorumWithSpace(group) ? "none" : "enough";
  }

  /**
   * Pauses replication to followers whose disks are full, provided that the other voters form a quorum. Runs
   * on every tick, on followers too: a newly elected leader would otherwise send the full follower its
   * backlog at once.
   */
  pauseFullFollowers(group: Group): void {
    const wasPausing = this.#pausing.has(group);
    if (!wasPausing && !this.#liveness.anyWithoutSpace) return;
    const mayPause = this.#hasQuorumWithSpace(group);
    let isPausing = false;
    for (const id of group.members.all()) {
      if (id === group.replica) continue;
      const held = mayPause && !this.#hasSpace(group, id);
      isPausing ||= held;
      group.core.step({ kind: "hold", id, held });
    }
    if (isPausing) this.#pausing.add(group);
    else this.#pausing.delete(group);
  }

  /** Whether this replica and the live replicas with free space form a quorum. */
  #hasQuorumWithSpace(group: Group): boolean {
    const { voters, outgoing } = group.conf;
    return isQuorum(voters, outgoing, (id) => {
      if (id === group.replica) return true;
      return this.#liveness.isLive(group.members.nodeOf(id)) && this.#hasSpace(group, id);
    });
  }

  #hasSpace(group: Group, id: ReplicaId): boolean {
    const node = group.members.nodeOf(id);
    return node === undefined || !this.#liveness.isWithoutSpace(node);
  }
}
