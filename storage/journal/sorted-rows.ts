import type { Range } from "../contract/engine.ts";
import { keyText } from "../rows/key-text.ts";
import { SortedMap } from "../rows/sorted-map.ts";
import type { RowTable } from "./row-table.ts";
import { familyCode, familyKeyTextAt } from "./rows.ts";
import type { Tail } from "./tail.ts";

/** Sorting one row costs about as much as visiting this many slots of the hash table. */
const sortCostSlots = 64;
/** Keys that have left the table are tolerated up to its size plus this many. */
const surplusKeysMax = 1024;

/**
 * Finds the rows of a hash table by key range. A search of the table visits every slot, which makes opening
 * thousands of groups quadratic. While scans are frequent compared with writes, a sorted index is therefore
 * kept. It is brought up to date by the next scan, so a write only notes its position.
 */
export class SortedRowIndex {
  readonly #table: RowTable;
  readonly #tail: Tail;
  /** The latest position of each key, prefixed with its family. Also has rows that have left the table. */
  #index: SortedMap<number> | undefined;
  /** The slot visits that an index saves on recent scans, less its cost for the writes between them. */
  #credit = 0;
  #writes = 0;

  constructor(table: RowTable, tail: Tail) {
    this.#table = table;
    this.#tail = tail;
  }

  /** Returns the positions of the rows in a key range, in no particular order. */
  positions(range: Range): number[] {
    const index = this.#update();
    if (index === undefined) return this.#table.positions(range);
    const code = familyCode(range.family);
    const prefix = String.fromCharCode(code);
    const end = range.end === undefined ? String.fromCharCode(code + 1) : prefix + keyText(range.end);
    const found: number[] = [];
    index.walk(prefix + keyText(range.start), end, false, (_, position) => {
      if (this.#table.holds(position)) found.push(position);
      return true;
    });
    return found;
  }

  /** @returns the index, up to date, if it pays off */
  #update(): SortedMap<number> | undefined {
    const table = this.#table;
    const buildCost = sortCostSlots * table.size;
    const left = Math.max(0, this.#credit - sortCostSlots * (table.writes - this.#writes));
    this.#credit = Math.min(left, 2 * buildCost) + table.capacity;
    this.#writes = table.writes;
    const old = this.#index;
    const written = table.takeWritten();
    const isUsable =
      old !== undefined && written !== undefined && old.size <= 2 * table.size + surplusKeysMax;
    this.#index = undefined;
    if (!isUsable && (left === 0 || left < buildCost)) return undefined;
    this.#index = isUsable ? old : new SortedMap(() => 0);
    for (const position of isUsable ? written : table.all()) this.#add(this.#index, position);
    table.noteWritten(this.#credit / sortCostSlots);
    return this.#index;
  }

  #add(index: SortedMap<number>, position: number): void {
    const chunk = this.#tail.find(position);
    if (chunk === undefined) return;
    index.set(familyKeyTextAt(chunk, position - chunk.start), position);
  }
}
