import { invariant } from "#runtime";

/**
 * Numbers the rows of parts, or of commit records. Each takes the lowest free number, so it overwrites the
 * delete of an earlier one in the journal's memtable, and a stream of transactions sends no tombstones to
 * RocksDB. The choice depends only on the stored rows (R38).
 */
export class RowNumbers {
  readonly #used: Set<number>;
  /** Every lower number is used. */
  #lowest = 0;

  constructor(stored: readonly { readonly number?: number | undefined }[] = []) {
    this.#used = new Set(stored.flatMap(({ number }) => number ?? []));
  }

  take(): number {
    while (this.#used.has(this.#lowest)) this.#lowest += 1;
    this.#used.add(this.#lowest);
    return this.#lowest;
  }

  free(number: number | undefined): void {
    if (number === undefined) return;
    invariant(this.#used.delete(number), "a row's number is freed once");
    this.#lowest = Math.min(this.#lowest, number);
  }
}
