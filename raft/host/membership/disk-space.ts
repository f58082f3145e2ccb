import type { ReplicaId } from "#proto";
import { isQuorum } from "#raft/core";
import type { LagLimits } from "../catch-up/lag-limits.ts";
import type { HostLimits } from "../config.ts";
import type { Group } from "../group/group.ts";
import type { Health } from "../liveness/health.ts";
import type { Liveness } from "../liveness/liveness.ts";
import type { GroupSpaceStatus, WriteLimit } from "../types.ts";
import type { LeaderTransfer } from "./leader-transfer.ts";

interface GroupDiskSpaceParts {
  readonly liveness: Liveness;
  readonly limits: HostLimits;
  readonly health: Health;
  readonly transfers: LeaderTransfer;
  readonly lagLimits: LagLimits;
}

/**
 * Tracks whether the disks of a group's replicas have space for more writes (R36, R39; ADR 12), and at which
 * rate they accept them (R102, R103; ADR 85).
 */
export class GroupDiskSpace {
  readonly #parts: GroupDiskSpaceParts;
  /** Groups in which replication to some follower is paused. */
  readonly #pausing: WeakSet<Group> = new WeakSet();

  constructor(parts: GroupDiskSpaceParts) {
    this.#parts = parts;
  }

  /** The space status of a group that this node leads. Takes constant time while no disk is full. */
  statusOf(group: Group): GroupSpaceStatus {
    const { ailment } = this.#parts.health;
    const isShort = ailment === "low_space" || ailment === "no_space";
    if (isShort && this.#parts.transfers.hasSuccessor(group)) return "elsewhere";
    const lacksQuorum = this.#parts.liveness.anyWithoutSpace && !this.#hasQuorumWithSpace(group);
    if (ailment === "no_space" || lacksQuorum) return "none";
    return isShort ? "low" : "enough";
  }

  get pacedGroups(): number {
    return this.#parts.lagLimits.size;
  }

  get anyLimitsWrites(): boolean {
    return (
      this.#parts.liveness.anyLimitsWrites ||
      this.pacedGroups > 0 ||
      Number.isFinite(this.#parts.health.writeBytesPerS)
    );
  }

  /**
   * The lowest rate among the live voters of a group that this node leads. A follower that accepts almost
   * nothing is left behind if faster ones form a quorum, so that one stuck disk does not stop the group.
   */
  writeLimitOf(group: Group): WriteLimit | undefined {
    let limit = this.#parts.lagLimits.limitOf(group);
    // A learner takes a snapshot at its own rate, so writes wait only for its lag (R103), not for its debt.
    for (const id of [...group.conf.voters, ...group.conf.outgoing]) {
      const node = group.members.nodeOf(id);
      if (node === undefined || !this.#parts.liveness.isLive(node) || !this.#hasSpace(group, id)) continue;
      const bytesPerS = this.#rateOf(group, id);
      if (bytesPerS >= (limit?.bytesPerS ?? Number.POSITIVE_INFINITY)) continue;
      const isTooSlow = id !== group.replica && bytesPerS < this.#parts.limits.pacedBytesPerSMin;
      if (!(isTooSlow && this.#hasQuorumWithSpace(group, bytesPerS + 1))) limit = { node, bytesPerS };
    }
    return limit;
  }

  /**
   * Pauses replication to followers whose disks are full or whose stores are stalled, provided that the other
   * voters form a quorum. Runs on every tick, on followers too: a newly elected leader would otherwise send
   * such a follower its backlog at once.
   */
  pauseFullFollowers(group: Group): void {
    const wasPausing = this.#pausing.has(group);
    if (!wasPausing && !this.#parts.liveness.anyWithoutSpace && !this.#parts.liveness.anyLimitsWrites) return;
    const mayPause = this.#hasQuorumWithSpace(group);
    const mayPauseStalled = this.#hasQuorumWithSpace(group, 1);
    let isPausing = false;
    for (const id of group.members.all()) {
      if (id === group.replica) continue;
      const held =
        (mayPause && !this.#hasSpace(group, id)) || (mayPauseStalled && this.#rateOf(group, id) === 0);
      isPausing ||= held;
      group.core.step({ kind: "hold", id, held });
    }
    if (isPausing) this.#pausing.add(group);
    else this.#pausing.delete(group);
  }

  /** Whether this replica and the live replicas with free space, and at least this rate, form a quorum. */
  #hasQuorumWithSpace(group: Group, bytesPerSMin = 0): boolean {
    const { voters, outgoing } = group.conf;
    return isQuorum(voters, outgoing, (id) => {
      if (id === group.replica) return true;
      if (this.#rateOf(group, id) < bytesPerSMin) return false;
      return this.#parts.liveness.isLive(group.members.nodeOf(id)) && this.#hasSpace(group, id);
    });
  }

  #rateOf(group: Group, id: ReplicaId): number {
    if (id === group.replica) return this.#parts.health.writeBytesPerS;
    const node = group.members.nodeOf(id);
    return node === undefined ? Number.POSITIVE_INFINITY : this.#parts.liveness.writeBytesPerS(node);
  }

  #hasSpace(group: Group, id: ReplicaId): boolean {
    const node = group.members.nodeOf(id);
    return node === undefined || !this.#parts.liveness.isWithoutSpace(node);
  }
}
