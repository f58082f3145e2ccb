import type { RowTable } from "./row-table.ts";

/** The most user rows that are held, which bounds the work of a scan that finds them all. */
const rowsMax = 32_768;
/** The share of overwrites covers about this many of the latest writes. */
const writesMax = 2048;

/**
 * Decides which user rows get the long lag (ADR 144). That lag saves a write to the base for each row that is
 * overwritten within it, but costs memory, replay time and work in scans, so it applies only where it gains.
 */
export class HotRows {
  readonly #table: RowTable;
  /** The table's counters at the start of the measured writes. */
  #before = { writes: 0, overwrites: 0 };
  #scannedAt = 0;

  constructor(table: RowTable) {
    this.#table = table;
  }

  /** The rows before `position` are not held, because further scans are likely to follow. */
  noteScan(position: number): void {
    this.#scannedAt = position;
  }

  /**
   * The position from which rows are worth holding; infinite if none are. If writes choose evenly among n
   * keys, the share `size / n` of them overwrites a row of the table. That share therefore estimates n from a
   * table of any size, and rows are held while n is within `rowsMax`.
   */
  heldFrom(): number {
    const table = this.#table;
    const writes = table.writes - this.#before.writes;
    const overwrites = table.overwrites - this.#before.overwrites;
    if (writes > writesMax) {
      const keptShare = writesMax / 2 / writes;
      this.#before = {
        writes: table.writes - keptShare * writes,
        overwrites: table.overwrites - keptShare * overwrites,
      };
    }
    return table.size * writes < rowsMax * overwrites ? this.#scannedAt : Number.POSITIVE_INFINITY;
  }
}
