import type { GroupId, ReplicaId } from "#proto";
import type { Batch, Engine, Range } from "#storage";
import type { Group } from "../group/group.ts";
import type { Agenda } from "../group/scheduler.ts";
import type { Answers } from "../io/callbacks.ts";
import { rowRange, subtract } from "../io/ranges.ts";
import { appliedRow, type ReplicaRecord, raftBounds, replicaRow, replicaValue } from "../log/rows.ts";
import { installedRanges, markRow, stagingRange } from "../snapshots/rows.ts";
import type { Clearing } from "./range-cleaner.ts";

/** What a replica has apart from its state machine's rows. */
function ownRanges(group: GroupId): Range[] {
  const log: Range = { family: "raft", ...raftBounds(group) };
  return [log, rowRange("meta", markRow(group)), stagingRange(group), rowRange("meta", appliedRow(group))];
}

export interface Removal {
  readonly group: GroupId;
  readonly replica: ReplicaId;
  /** What is left to clear; also in the tombstone, so that a crash in between leaves no rows behind. */
  readonly ranges: Range[];
  readonly spared: readonly Range[];
  readonly waiting: (() => void)[];
}

/**
 * Replicas that leave for good. The tombstone goes in a turn's synced batch, behind every write under way for
 * the replica; only then its rows go, slice by slice (R34, R13), clipped to what no live replica holds. Until
 * they are gone no other replica of the group is made here: it would find the log and votes of the removed one.
 */
export class Removals {
  readonly #engine: Engine;
  readonly #clearing: Clearing;
  readonly #agenda: Agenda;
  readonly #answers: Answers;
  readonly #underWay: Map<GroupId, Removal> = new Map();
  #unwritten: Removal[] = [];

  constructor(parts: {
    readonly engine: Engine;
    readonly clearing: Clearing;
    readonly agenda: Agenda;
    readonly answers: Answers;
  }) {
    this.#engine = parts.engine;
    this.#clearing = parts.clearing;
    this.#agenda = parts.agenda;
    this.#answers = parts.answers;
  }

  isUnderWay(group: GroupId): boolean {
    return this.#underWay.has(group);
  }

  get anyUnwritten(): boolean {
    return this.#unwritten.length > 0;
  }

  /** Runs `then` when the rows are gone; at once when they are. */
  whenCleared(group: GroupId, then: () => void): void {
    const removal = this.#underWay.get(group);
    if (removal === undefined) then();
    else removal.waiting.push(then);
  }

  /**
   * Removes a replica that was closed: its tombstone goes in the next batch of a turn.
   * @param spared - what an install that goes into the same batch clears itself, and then fills
   */
  begin({ group, replica, machine }: Group, done: () => void, spared: readonly Range[] = []): void {
    const ranges = [...machine.snapshotRanges()];
    const removal: Removal = { group, replica, ranges, spared, waiting: [done] };
    this.#underWay.set(group, removal);
    this.#unwritten.push(removal);
    this.#agenda.schedule();
  }

  /**
   * Likewise, with the tombstone in `tx`, which is about to be written, synced or not: whatever survives of the
   * clearing that follows, the tombstone and what came with it survive too.
   * @param leftover - of the state machine's rows, those that nobody takes over
   */
  beginIn(tx: Pick<Batch, "put">, { group, replica }: Group, leftover: readonly Range[]): void {
    const ranges = [...leftover, ...ownRanges(group)];
    tx.put("meta", replicaRow(group), replicaValue({ replica, state: "tombstone", ranges }));
    this.resume(group, { replica, state: "tombstone", ranges });
  }

  /** Puts the tombstones in the turn's batch, which must then be synced. */
  collect(batch: Batch): readonly Removal[] {
    const removals = this.#unwritten;
    this.#unwritten = [];
    for (const { group, replica, ranges, spared } of removals) {
      // Read only now that every write of the replica is in the engine: an install may have been under way.
      const left = [...ranges, ...installedRanges(this.#engine, group), ...ownRanges(group)];
      ranges.splice(0, ranges.length, ...left.flatMap((range) => subtract(range, spared)));
      batch.put("meta", replicaRow(group), replicaValue({ replica, state: "tombstone", ranges }));
    }
    return removals;
  }

  /** The tombstones are durable. */
  written(removals: readonly Removal[]): void {
    for (const removal of removals) {
      this.#clearing.run(removal.ranges, (batch) => this.#cleared(removal, batch));
    }
  }

  /** A tombstone whose rows may not all be gone: found at the start, or about to be written. */
  resume(group: GroupId, { replica, ranges }: ReplicaRecord): void {
    if (ranges === undefined) return;
    const removal: Removal = { group, replica, ranges: [...ranges], spared: [], waiting: [] };
    this.#underWay.set(group, removal);
    this.#clearing.runSoon(removal.ranges, (batch) => this.#cleared(removal, batch));
  }

  /** Rows of removed replicas that are still to be cleared. */
  rangesLeft(): Range[] {
    return [...this.#underWay.values()].flatMap((removal) => removal.ranges);
  }

  /** The tombstone itself stays for good. */
  #cleared({ group, replica, waiting }: Removal, batch: Batch): void {
    batch.put("meta", replicaRow(group), replicaValue({ replica, state: "tombstone" }));
    this.#underWay.delete(group);
    for (const then of waiting) this.#answers.add(then);
    this.#agenda.schedule();
  }
}
