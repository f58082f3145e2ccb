import type { Family, Range } from "../engine.ts";
import { keyText } from "../rows/key-text.ts";
import type { Change } from "../rows/merged-rows.ts";

/** So many scans through the hash table cost about as much as sorting it. */
const unsortedScans = 4;

/**
 * The rows of a hash table in order, for as long as it does not change. A scan that merges many ranges looks into all of
 * them in one go: only then is sorting worth it.
 */
export class SortedRows {
  #family: Family | undefined;
  #version = -1;
  #scans = 0;
  #changes: readonly Change[] | undefined;

  /**
   * @param version - of the table
   * @param all - the family's rows, in no order
   * @returns those of the range; undefined while it is not worth it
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

  /** How many rows there are before `key`. */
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
