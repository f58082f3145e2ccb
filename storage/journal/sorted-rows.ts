import type { Family, Range } from "../engine.ts";
import { keyText } from "../rows/key-text.ts";
import type { Change } from "../rows/merged-rows.ts";

/** This many scans of the hash table cost about as much as sorting it. */
const unsortedScans = 4;

/**
 * Caches the rows of a hash table in sorted order until the table changes. Sorting pays off only when many ranges are
 * scanned between two writes, as in a scan that merges many slots.
 */
export class SortedRows {
  #family: Family | undefined;
  #version = -1;
  #scans = 0;
  #changes: readonly Change[] | undefined;

  /**
   * @param version - the table's version
   * @param all - returns all rows of the family, unordered
   * @returns the rows in the range, or undefined if sorting does not pay off yet
   */
  find({ family, start, end }: Range, version: number, all: () => Change[]): Change[] | undefined {
    if (family !== this.#family || version !== this.#version) {
      this.#family = family;
      this.#version = version;
      this.#scans = 0;
      this.#changes = undefined;
    }
    this.#scans += 1;
    if (this.#scans <= unsortedScans) return undefined;
    this.#changes ??= all().sort((a, b) => (a.text < b.text ? -1 : 1));
    return this.#changes.slice(this.#before(start), end === undefined ? undefined : this.#before(end));
  }

  /** The number of rows before `key`. */
  #before(key: Uint8Array): number {
    const changes = this.#changes ?? [];
    const text = keyText(key);
    let low = 0;
    let high = changes.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((changes[middle]?.text ?? "") < text) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
