import type { GroupId, ReplicaId } from "#proto";
import { ApplyAgreement } from "../checker/invariants/apply-agreement.ts";
import { AtomicCommit } from "../checker/invariants/atomic-commit.ts";
import { CommittedEntries } from "../checker/invariants/committed-entries.ts";
import { Durability } from "../checker/invariants/durability.ts";
import { LeaderLease } from "../checker/invariants/leader-lease.ts";
import { LogMatching } from "../checker/invariants/log-matching.ts";
import { OneLeaderPerTerm } from "../checker/invariants/one-leader-per-term.ts";
import { ReadIndexes } from "../checker/invariants/read-indexes.ts";
import { SplitQuorum } from "../checker/invariants/split-quorum.ts";
import type { Recorder } from "../checker/past/recorder.ts";
import { Violation } from "../checker/violation.ts";
import { Witnessed } from "./witnessed.ts";

/**
 * Holds the invariant checks of a run. A check throws a `Violation`, but production code may catch it, so the
 * first one is also stored here, where the driver finds it after the event.
 */
export class Monitor {
  readonly leaders: OneLeaderPerTerm = new OneLeaderPerTerm();
  readonly leases: LeaderLease = new LeaderLease();
  readonly reads: ReadIndexes = new ReadIndexes();
  readonly logs: LogMatching = new LogMatching();
  readonly committed: CommittedEntries = new CommittedEntries();
  readonly durability: Durability = new Durability();
  readonly agreement: ApplyAgreement = new ApplyAgreement();
  readonly witnessed: Witnessed = new Witnessed();
  readonly commits: AtomicCommit = new AtomicCommit();
  readonly splits: SplitQuorum = new SplitQuorum();
  /** Set in the runs that keep a ledger. */
  recorder: Recorder | undefined;
  /** Set once a store is damaged. */
  allowsVacancies = false;
  /** The highest index that any replica of each group has applied. */
  readonly #applied = new Map<GroupId, number>();
  readonly #onElected: (group: GroupId, term: number, replica: ReplicaId, disk: string) => void;
  #violation: Violation | undefined;

  constructor(onElected: (group: GroupId, term: number, replica: ReplicaId, disk: string) => void) {
    this.#onElected = onElected;
  }

  get violation(): Violation | undefined {
    return this.#violation;
  }

  /** Runs a check. Stores the first violation and rethrows it. */
  check(run: () => void): void {
    try {
      run();
    } catch (error) {
      if (error instanceof Violation) this.#violation ??= error;
      throw error;
    }
  }

  /** Whether `isFirstApply` has been called for the entry. */
  isApplied(group: GroupId, index: number): boolean {
    return index <= (this.#applied.get(group) ?? 0);
  }

  /** Whether this is the first call for the entry. */
  isFirstApply(group: GroupId, index: number): boolean {
    if (this.isApplied(group, index)) return false;
    this.#applied.set(group, index);
    return true;
  }

  /** Whether the replica has ever stored state of its group, or may be a vacancy, which needs none (R105). */
  hasState(group: GroupId, replica: ReplicaId): boolean {
    if (this.allowsVacancies && !this.durability.wasOpened(group, replica)) return true;
    return this.durability.hasState(group, replica);
  }

  report(violation: Violation): void {
    this.#violation ??= violation;
  }

  elected(group: GroupId, term: number, replica: ReplicaId, disk: string): void {
    this.#onElected(group, term, replica, disk);
  }
}
