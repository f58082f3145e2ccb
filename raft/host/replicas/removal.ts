import type { GroupId, ReplicaId } from "#proto";
import type { Batch, Engine, Range } from "#storage";
import type { Group } from "../group/group.ts";
import type { Scheduler } from "../group/scheduler.ts";
import type { CallbackQueue } from "../io/callbacks.ts";
import { rowRange, subtract } from "../io/ranges.ts";
import {
  appliedRow,
  type ReplicaRecord,
  raftBounds,
  replicaRow,
  replicaValue,
  splitsRow,
} from "../log/rows.ts";
import { installedRanges, installMarkerRow, stagingRange } from "../snapshots/rows.ts";
import type { RangeCleaner } from "./range-cleaner.ts";

/** The host's own rows for a replica, excluding those of its state machine. */
function ownRanges(group: GroupId): Range[] {
  const log: Range = { family: "raft", ...raftBounds(group) };
  return [
    log,
    rowRange("meta", installMarkerRow(group)),
    stagingRange(group),
    rowRange("meta", appliedRow(group)),
    rowRange("meta", splitsRow(group)),
  ];
}

export interface Removal {
  readonly group: GroupId;
  readonly replica: ReplicaId;
  /** The ranges still to delete. The destruction record lists them, so deletion resumes after a crash. */
  readonly ranges: Range[];
  readonly spared: readonly Range[];
  readonly waiting: (() => void)[];
}

interface RemovalsParts {
  readonly engine: Engine;
  readonly cleaner: RangeCleaner;
  readonly scheduler: Scheduler;
  readonly callbacks: CallbackQueue;
}

/**
 * Removes replicas permanently. The destruction record is written in a turn's synced batch, after all
 * in-flight writes of the replica. Only then are its rows deleted, in slices and skipping those of live
 * replicas (R34, R13). Until the deletion completes, no other replica of the group is created here, because
 * it would inherit the log and vote.
 */
export class Removals {
  readonly #parts: RemovalsParts;
  readonly #pending: Map<GroupId, Removal> = new Map();
  #unwritten: Removal[] = [];

  constructor(parts: RemovalsParts) {
    this.#parts = parts;
  }

  isPending(group: GroupId): boolean {
    return this.#pending.has(group);
  }

  get anyUnwritten(): boolean {
    return this.#unwritten.length > 0;
  }

  /** Runs `then` after the replica's rows are deleted, or immediately if no removal is pending. */
  whenCleared(group: GroupId, then: () => void): void {
    const removal = this.#pending.get(group);
    if (removal === undefined) then();
    else removal.waiting.push(then);
  }

  /**
   * Starts removing a closed replica. Its destruction record goes into the next turn's batch.
   * @param spared - ranges that a snapshot install in the same batch deletes and refills itself
   */
  begin({ group, replica, machine }: Group, done: () => void, spared: readonly Range[] = []): void {
    const ranges = [...machine.snapshotRanges()];
    const removal: Removal = { group, replica, ranges, spared, waiting: [done] };
    this.#pending.set(group, removal);
    this.#unwritten.push(removal);
    this.#parts.scheduler.schedule();
  }

  /**
   * Like `begin`, but writes the destruction record to `tx`, which need not be synced. Writes are ordered, so
   * if any of the later deletions survives a crash, `tx` does too.
   * @param leftover - the state machine's rows that no other group takes over
   */
  beginIn(tx: Pick<Batch, "put">, { group, replica }: Group, leftover: readonly Range[]): void {
    const ranges = [...leftover, ...ownRanges(group)];
    tx.put("meta", replicaRow(group), replicaValue({ replica, state: "destroyed", ranges }));
    this.resume(group, { replica, state: "destroyed", ranges });
  }

  /** Adds the destruction records to the turn's batch, which must be synced if any are returned. */
  collect(batch: Batch): readonly Removal[] {
    const removals = this.#unwritten;
    this.#unwritten = [];
    for (const { group, replica, ranges, spared } of removals) {
      // Read the install marker only now that all the replica's writes are in the engine.
      const left = [...ranges, ...installedRanges(this.#parts.engine, group), ...ownRanges(group)];
      ranges.splice(0, ranges.length, ...left.flatMap((range) => subtract(range, spared)));
      batch.put("meta", replicaRow(group), replicaValue({ replica, state: "destroyed", ranges }));
    }
    return removals;
  }

  /** Starts deleting rows once the destruction records are durable. */
  written(removals: readonly Removal[]): void {
    for (const removal of removals) {
      this.#parts.cleaner.run(removal.ranges, (batch) => this.#cleared(removal, batch));
    }
  }

  /** Starts deleting the rows of a destruction record found at start-up or about to be written. */
  resume(group: GroupId, { replica, ranges }: ReplicaRecord): void {
    if (ranges === undefined) return;
    const removal: Removal = { group, replica, ranges: [...ranges], spared: [], waiting: [] };
    this.#pending.set(group, removal);
    this.#parts.cleaner.run(removal.ranges, (batch) => this.#cleared(removal, batch));
  }

  /** The ranges of removed replicas that are not yet deleted. */
  pendingRanges(): Range[] {
    return [...this.#pending.values()].flatMap((removal) => removal.ranges);
  }

  /** Clears the destruction record's ranges. The record itself is permanent. */
  #cleared({ group, replica, waiting }: Removal, batch: Batch): void {
    batch.put("meta", replicaRow(group), replicaValue({ replica, state: "destroyed" }));
    this.#pending.delete(group);
    for (const then of waiting) this.#parts.callbacks.add(then);
    this.#parts.scheduler.schedule();
  }
}
