import { type GroupId, groupOfRow, metaTags } from "#proto";
import type { Batch, Engine, Range } from "#storage";
import { tagRange } from "../io/ranges.ts";
import { leftoverRow, leftoverValue, readLeftover } from "../log/rows.ts";
import type { Clearing } from "./range-cleaner.ts";

const leftoverRows = tagRange(metaTags.hostLeftover);

/**
 * Deletes the rows of split children that have no replica on this node. The split's batch records their ranges, so the
 * deletion resumes after a crash. It runs in slices (R13), and overlapping snapshots are rejected until it completes
 * (R5).
 */
export class Leftovers {
  readonly #engine: Engine;
  readonly #clearing: Clearing;
  readonly #left: Map<GroupId, Range[]> = new Map();

  constructor(engine: Engine, clearing: Clearing) {
    this.#engine = engine;
    this.#clearing = clearing;
  }

  /** Resumes the deletions that a crash interrupted. */
  resume(): void {
    const { rows } = this.#engine.scan(leftoverRows, { limit: Number.MAX_SAFE_INTEGER });
    for (let i = 0; i + 1 < rows.length; i += 2) {
      const group = groupOfRow(rows[i] ?? new Uint8Array(0));
      this.#begin(group, [...readLeftover(rows[i + 1] ?? new Uint8Array(0))]);
    }
  }

  /** Records the ranges in `tx`. Deletion starts after `tx` is written. */
  add(tx: Pick<Batch, "put">, group: GroupId, ranges: readonly Range[]): void {
    tx.put("meta", leftoverRow(group), leftoverValue(ranges));
    this.#begin(group, [...ranges]);
  }

  rangesLeft(): Range[] {
    return [...this.#left.values()].flat();
  }

  #begin(group: GroupId, ranges: Range[]): void {
    this.#left.set(group, ranges);
    this.#clearing.runSoon(ranges, (batch) => {
      batch.delete("meta", leftoverRow(group));
      this.#left.delete(group);
    });
  }
}
