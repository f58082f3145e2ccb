import { type GroupId, groupOfRow, metaTags } from "#proto";
import type { Batch, Engine, Range } from "#storage";
import { tagRange } from "../io/ranges.ts";
import { leftoverRow, leftoverValue, readLeftover } from "../log/rows.ts";
import type { Clearing } from "./range-cleaner.ts";

const leftoverRows = tagRange(metaTags.hostLeftover);

/**
 * Rows of split children that this node is not to have: the parent gave them up, no replica here took them.
 * They are named in a row of their own, in the batch of the split, and go in slices (R13), over a crash too.
 * Until then no snapshot may come to lie among them (R5).
 */
export class Leftovers {
  readonly #engine: Engine;
  readonly #clearing: Clearing;
  readonly #left: Map<GroupId, Range[]> = new Map();

  constructor(engine: Engine, clearing: Clearing) {
    this.#engine = engine;
    this.#clearing = clearing;
  }

  /** Takes up what a crash has left undone. */
  resume(): void {
    const { rows } = this.#engine.scan(leftoverRows, { limit: Number.MAX_SAFE_INTEGER });
    for (let i = 0; i + 1 < rows.length; i += 2) {
      const group = groupOfRow(rows[i] ?? new Uint8Array(0));
      this.#begin(group, [...readLeftover(rows[i + 1] ?? new Uint8Array(0))]);
    }
  }

  /** `tx` is about to be written; the clearing begins after that. */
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
