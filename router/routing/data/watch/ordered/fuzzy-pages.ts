import { keyAfter, type ScannedRow } from "#proto";
import { InitialPage, type PageOwner } from "../initial-page.ts";
import type { KeyIterator, KeyPage } from "../key-iterator.ts";

/**
 * Reads the initial state of an ordered watch. Each page shows its shard at another time. The transactions
 * since the start of the watch are replayed over them, so the state is exact from the time of the latest page
 * on (R79).
 */
export class FuzzyPages {
  readonly iterator: KeyIterator;
  /** The highest clock at which a page was read. No change that a page shows has a later commit time. */
  latestMicros = 0;
  readonly #owner: PageOwner;
  #call: InitialPage | undefined;
  #page: KeyPage | undefined;
  #at = 0;

  constructor(owner: PageOwner, iterator: KeyIterator) {
    this.#owner = owner;
    this.iterator = iterator;
  }

  /** Takes the next row. If none is buffered, requests a page unless the iterator is exhausted. */
  shift(): ScannedRow | undefined {
    const row = this.#page?.rows[this.#at++];
    if (row !== undefined) {
      this.iterator.position = { ...this.iterator.position, next: keyAfter(row.key) };
      return row;
    }
    if (this.#page !== undefined) this.iterator.position = this.#page.after;
    this.#page = undefined;
    if (this.#call === undefined && !this.iterator.isExhausted) this.#read();
    return undefined;
  }

  close(): void {
    this.#call?.cancel();
    this.#call = undefined;
  }

  #read(): void {
    const params = this.iterator.params();
    this.#call = new InitialPage(this.#owner, params, (outcome) => {
      this.#call = undefined;
      this.#page = this.iterator.read(params, outcome);
      this.#at = 0;
      this.latestMicros = Math.max(this.latestMicros, outcome.clockMicros);
    });
    this.#call.start();
  }
}
