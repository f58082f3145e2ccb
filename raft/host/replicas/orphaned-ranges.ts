import { type GroupId, metaTags } from "#proto";
import type { Batch, Engine, Range } from "#storage";
import { leftoverRow, leftoverValue, readLeftover } from "../log/rows.ts";
import type { RangeCleaner } from "./range-cleaner.ts";
import { rowsByGroup } from "./records.ts";

/**
 * Deletes the rows of split children that have no replica on this node, and of interrupted snapshots. A
 * leftover row records their ranges, so the deletion resumes after a crash. It runs in slices (R13), and
 * overlapping snapshots are rejected until it completes (R5).
 */
export class OrphanedRanges {
  readonly #engine: Engine;
  readonly #cleaner: RangeCleaner;
  readonly #pending: Map<GroupId, Range[]> = new Map();

  constructor(engine: Engine, cleaner: RangeCleaner) {
    this.#engine = engine;
    this.#cleaner = cleaner;
  }

  /** Resumes the deletions that a crash interrupted. */
  resume(): void {
    for (const [group, ranges] of storedLeftovers(this.#engine)) this.begin(group, ranges);
  }

  /** Records the ranges in `tx`. Deletion starts after `tx` is written. */
  add(tx: Pick<Batch, "put">, group: GroupId, ranges: readonly Range[]): void {
    tx.put("meta", leftoverRow(group), leftoverValue(ranges));
    this.begin(group, ranges);
  }

  isPending(group: GroupId): boolean {
    return this.#pending.has(group);
  }

  pendingRanges(): Range[] {
    return [...this.#pending.values()].flat();
  }

  /** Starts to delete ranges that are already recorded. */
  begin(group: GroupId, recorded: readonly Range[]): void {
    const ranges = [...recorded];
    this.#pending.set(group, ranges);
    this.#cleaner.run(ranges, (batch) => {
      batch.delete("meta", leftoverRow(group));
      this.#pending.delete(group);
    });
  }
}

/** The recorded ranges that await deletion. */
export function storedLeftovers(engine: Engine): ReadonlyMap<GroupId, readonly Range[]> {
  return rowsByGroup(engine, metaTags.hostLeftover, readLeftover);
}
