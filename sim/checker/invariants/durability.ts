import type { GroupId, ReplicaId } from "#proto";
import type { ConfState, HardState } from "#raft/core";
import { entryOf } from "../entry-of.ts";
import { Violation } from "../violation.ts";

/** Everything that is known to have been durable on one replica at any time. */
interface DurableLog {
  /** The terms that have been durable at each index, oldest first. There is almost always just one. */
  readonly terms: Map<number, number | number[]>;
  /** All entries up to this index were compacted or covered by a snapshot. */
  truncated: number;
  readonly votes: Map<number, ReplicaId>;
  hardState: HardState;
}

/**
 * State must be durable before it is acknowledged or counted (R2). An acknowledgement or vote is compared, on
 * arrival, with what its sender has synced. A leader's commit index is compared, when it advances, with the
 * disks of the voters. Across restarts, term and vote never regress, and the commit index never falls below
 * the applied index.
 */
export class Durability {
  readonly #logs = new Map<GroupId, Map<ReplicaId, DurableLog>>();
  readonly #disks = new Map<GroupId, Map<ReplicaId, string>>();

  /** Records that a replica was opened on `disk`. Its id must never appear on another disk (R1, R34). */
  opened(group: GroupId, replica: ReplicaId, disk: string): void {
    const disks = entryOf(this.#disks, group, () => new Map<ReplicaId, string>());
    const other = disks.get(replica);
    if (other === undefined) disks.set(replica, disk);
    else if (other !== disk) {
      throw new Violation(
        "replica ids",
        `group ${group} replica ${replica} is on ${disk}, and was on ${other}`,
      );
    }
  }

  entrySynced(group: GroupId, replica: ReplicaId, index: number, term: number): void {
    const { terms } = this.#log(group, replica);
    const known = terms.get(index);
    if (known === undefined) terms.set(index, term);
    else if (typeof known !== "number") {
      if (!known.includes(term)) known.push(term);
    } else if (known !== term) terms.set(index, [known, term]);
  }

  /**
   * Records that the child of a split starts at `index`. Its initial state need not be synced: the parent's
   * split entry is durable, and is applied again if a restart loses the child (R5).
   */
  childCreated(group: GroupId, replica: ReplicaId, index: number): void {
    this.truncatedSynced(group, replica, index);
  }

  truncatedSynced(group: GroupId, replica: ReplicaId, index: number): void {
    const log = this.#log(group, replica);
    log.truncated = Math.max(log.truncated, index);
  }

  hardStateSynced(group: GroupId, replica: ReplicaId, next: HardState): void {
    const log = this.#log(group, replica);
    const before = log.hardState;
    const isVoteChanged = next.term === before.term && before.vote !== 0 && next.vote !== before.vote;
    if (next.term < before.term || isVoteChanged) {
      throw new Violation(
        "term and vote",
        `group ${group} replica ${replica}: term ${before.term} vote ${before.vote} became term ${next.term} vote ${next.vote}`,
      );
    }
    log.hardState = next;
    if (next.vote !== 0) log.votes.set(next.term, next.vote);
  }

  /** Checks that the state recovered by a restart is not older than what was synced. */
  recovered(group: GroupId, replica: ReplicaId, state: HardState, applied: number): void {
    const before = this.#log(group, replica).hardState;
    const isVoteLost = state.term === before.term && before.vote !== 0 && state.vote !== before.vote;
    if (state.term < before.term || isVoteLost) {
      throw new Violation(
        "term and vote",
        `group ${group} replica ${replica} had synced term ${before.term} vote ${before.vote}, but recovered term ${state.term} vote ${state.vote}`,
      );
    }
    if (state.commit < applied) {
      throw new Violation(
        "index order",
        `group ${group} replica ${replica} recovered commit ${state.commit} below applied ${applied}`,
      );
    }
  }

  /**
   * Checks an acknowledgement that the log of `replica` matches up to `index`. `term` is that entry's term,
   * if known.
   */
  acknowledged(group: GroupId, replica: ReplicaId, index: number, term: number | undefined): void {
    if (index === 0 || this.#holds(group, replica, index, term)) return;
    throw new Violation(
      "durable before acknowledged",
      `group ${group} replica ${replica}: entry ${index} (R2)`,
    );
  }

  voted(group: GroupId, replica: ReplicaId, term: number, candidate: ReplicaId): void {
    if (!this.wasOpened(group, replica)) return;
    const { hardState, votes } = this.#log(group, replica);
    // A replica with a later term on disk cannot vote in this term again, so the vote itself need not be
    // durable.
    if (votes.get(term) === candidate || hardState.term > term) return;
    throw new Violation(
      "durable before acknowledged",
      `group ${group} replica ${replica}: vote of term ${term} (R2)`,
    );
  }

  /** Checks a leader's new commit index, which is an entry of the leader's own term. */
  commitMoved(group: GroupId, index: number, term: number, conf: ConfState): void {
    for (const half of [conf.voters, conf.outgoing]) {
      if (half.length === 0) continue;
      const holders = half.filter((replica) => this.#holds(group, replica, index, term)).length;
      if (holders * 2 > half.length) continue;
      throw new Violation(
        "commit needs a quorum of disks",
        `group ${group}: entry ${index} of term ${term} is durable on ${holders} of ${half.length} voters`,
      );
    }
  }

  wasOpened(group: GroupId, replica: ReplicaId): boolean {
    return this.#disks.get(group)?.has(replica) === true;
  }

  /** Whether the replica has ever had durable state: entries, a snapshot or an initial state. */
  hasState(group: GroupId, replica: ReplicaId): boolean {
    const { terms, truncated } = this.#log(group, replica);
    return truncated > 0 || terms.size > 0;
  }

  #holds(group: GroupId, replica: ReplicaId, index: number, term: number | undefined): boolean {
    // The replica was never opened. Only forged messages could come from it, and other tests cover those.
    if (!this.wasOpened(group, replica)) return true;
    const log = this.#log(group, replica);
    if (index <= log.truncated) return true;
    const known = log.terms.get(index);
    if (known === undefined) return false;
    return term === undefined || known === term || (typeof known !== "number" && known.includes(term));
  }

  #log(group: GroupId, replica: ReplicaId): DurableLog {
    const replicas = entryOf(this.#logs, group, () => new Map<ReplicaId, DurableLog>());
    return entryOf(replicas, replica, emptyLog);
  }
}

function emptyLog(): DurableLog {
  return { terms: new Map(), truncated: 0, votes: new Map(), hardState: { term: 0, vote: 0, commit: 0 } };
}
