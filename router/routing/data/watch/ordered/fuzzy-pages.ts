import { keyAfter, type ScannedRow } from "#proto";
import type { Page } from "../../scan/page-round.ts";
import type { PageParams } from "../../scan/scan-merge.ts";
import { InitialPage, type PageOwner } from "../initial-page.ts";
import type { KeyIterator, KeyPage } from "../key-iterator.ts";
import { PagesAhead, pagesAfter } from "../pages-ahead.ts";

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
  #ahead: PagesAhead | undefined;

  constructor(owner: PageOwner, iterator: KeyIterator) {
    this.#owner = owner;
    this.iterator = iterator;
  }

  /** Takes the next row. If none is buffered, requests a page unless the iterator is exhausted. */
  shift(): ScannedRow | undefined {
    do {
      const row = this.#page?.rows[this.#at++];
      if (row !== undefined) {
        this.iterator.position = { ...this.iterator.position, next: keyAfter(row.key) };
        return row;
      }
      if (this.#page !== undefined) this.iterator.position = this.#page.after;
      this.#page = undefined;
      if (this.#call === undefined && !this.iterator.isExhausted) this.#readNext();
    } while (this.#page !== undefined);
    return undefined;
  }

  close(): void {
    this.#call?.cancel();
    this.#call = undefined;
    this.#discardAhead();
  }

  #readNext(): void {
    const params = this.iterator.params();
    const ahead = this.#ahead?.peek(params);
    if (ahead === undefined) return this.#send(params);
    if (ahead.page === undefined) return;
    this.#ahead?.shift();
    this.#take(ahead.params, ahead.page);
  }

  #send(params: PageParams): void {
    this.#discardAhead();
    this.#call = new InitialPage(this.#owner, params, (page) => {
      this.#call = undefined;
      this.#take(params, page);
      const following = pagesAfter(this.#owner, this.iterator, { size: params, page });
      if (this.#page === undefined || following.length === 0) return;
      this.#ahead = new PagesAhead(this.#owner, following, () => this.#owner.advance());
      this.#ahead.start();
    });
    this.#call.start();
  }

  #take(params: PageParams, page: Page): void {
    this.#page = this.iterator.read(params, page);
    this.#at = 0;
    this.latestMicros = Math.max(this.latestMicros, page.clockMicros);
  }

  #discardAhead(): void {
    this.#ahead?.discard();
    this.#ahead = undefined;
  }
}
