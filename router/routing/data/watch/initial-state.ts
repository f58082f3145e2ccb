import { type Change, inRange, keyAfter, type ScannedRow } from "#proto";
import { invariant } from "#runtime";
import type { Page } from "../scan/page-round.ts";
import type { PageParams } from "../scan/scan-merge.ts";
import { InitialPage, type PageOwner } from "./initial-page.ts";
import type { KeyIterator, KeyPage } from "./key-iterator.ts";
import { PagesAhead, pagesAfter } from "./pages-ahead.ts";
import { listedShardsMax } from "./position-tracker.ts";
import type { ShardCursor } from "./shard-cursor.ts";

/** What the initial state needs from its watch. */
interface InitialStateOwner extends PageOwner {
  readonly cursors: readonly ShardCursor[];
}

type PageState =
  | { readonly kind: "idle" }
  | { readonly kind: "reading"; readonly call: InitialPage }
  /** The page is the state of the cursor's shard at `revision`. The rows from index `at` are undelivered. */
  | ({
      readonly kind: "buffered";
      readonly cursor: ShardCursor;
      readonly revision: number;
      at: number;
    } & KeyPage);

/**
 * Delivers the current values of the selected keys, page by page, while changes continue. A page is its
 * shard's state at one revision. To avoid gaps and duplicates, the shard's cursor is paused while the page is
 * read. The cursor then delivers the changes up to that revision for keys of earlier pages, and the page's
 * rows follow.
 */
export class InitialState {
  readonly iterator: KeyIterator;
  readonly #owner: InitialStateOwner;
  #page: PageState = { kind: "idle" };
  /** The paused cursor. */
  #cursor: ShardCursor | undefined;
  #ahead: PagesAhead | undefined;

  constructor(owner: InitialStateOwner, iterator: KeyIterator) {
    this.#owner = owner;
    this.iterator = iterator;
  }

  /** The page's cursor and revision, once the page's rows can be delivered. */
  get ready(): { readonly cursor: ShardCursor; readonly revision: number } | undefined {
    const page = this.#page;
    if (page.kind !== "buffered" || !this.#owner.cursors.includes(page.cursor)) return undefined;
    return page.cursor.next === undefined && page.cursor.upTo >= page.revision ? page : undefined;
  }

  /** Takes the next row of the ready page. Returns undefined at the end of the page. */
  shift(): ScannedRow | undefined {
    const page = this.#page;
    invariant(page.kind === "buffered", "rows are taken only from a ready page");
    const row = page.rows[page.at++];
    if (row === undefined) {
      this.iterator.position = page.after;
      this.#page = { kind: "idle" };
      return undefined;
    }
    page.cursor.lastDelivered = page.revision;
    this.iterator.position = { ...this.iterator.position, next: keyAfter(row.key) };
    return row;
  }

  /** Requests the next page, unless one is buffered or in flight. */
  readNext(): void {
    if (this.#cursor !== undefined && !this.#isOnly(this.#cursor)) {
      this.end();
      this.#cursor = undefined;
    }
    if (this.#ahead?.cursors.every((cursor) => this.#isOnly(cursor)) === false) this.discardAhead();
    if (this.#page.kind !== "idle" || this.iterator.isExhausted) return;
    const params = this.iterator.params();
    const cursor = this.#cursorOf(params.start);
    const ahead = cursor && this.#ahead?.peek(params, cursor);
    if (ahead === undefined) this.discardAhead();
    else if (ahead.page === undefined) return;
    // While the next page has to wait, a paused cursor would keep the others from catching up.
    if (cursor !== this.#cursor) this.#cursor?.limitTo(Number.POSITIVE_INFINITY);
    this.#cursor = cursor !== undefined && this.#isOnly(cursor) ? cursor : undefined;
    if (cursor === undefined || this.#cursor === undefined) return;
    if (ahead?.page !== undefined) {
      this.#ahead?.shift();
      this.#take(cursor, ahead.params, ahead.page);
      return;
    }
    cursor.limitTo(cursor.upTo);
    this.#send(cursor, params);
  }

  /** Unpauses the cursors of the shards that were read ahead. */
  discardAhead(): void {
    this.#ahead?.discard();
    this.#ahead = undefined;
  }

  /** Discards undelivered rows. They can be read again. */
  discard(): void {
    if (this.#page.kind === "reading") this.#page.call.cancel();
    this.#page = { kind: "idle" };
    this.discardAhead();
  }

  /** Discards the page and unpauses the cursor. */
  end(): void {
    this.discard();
    this.#cursor?.limitTo(Number.POSITIVE_INFINITY);
  }

  /** A page may span a whole shard, so it needs the shard's only cursor. */
  #isOnly(cursor: ShardCursor): boolean {
    const { cursors } = this.#owner;
    return (
      cursors.includes(cursor) && cursors.every((other) => other === cursor || other.shard !== cursor.shard)
    );
  }

  #cursorOf(key: Uint8Array): ShardCursor | undefined {
    return this.#owner.cursors.find(({ range }) => inRange(key, range.start, range.end));
  }

  #send(cursor: ShardCursor, params: PageParams): void {
    const call = new InitialPage(this.#owner, params, (outcome) => {
      this.#page = { kind: "idle" };
      this.#take(cursor, params, outcome);
      this.#readAhead(params, outcome);
    });
    this.#page = { kind: "reading", call };
    call.start();
  }

  #readAhead(size: PageParams, page: Page): void {
    // Beyond that many shards, an event may have to wait for all other cursors.
    if (this.#page.kind !== "buffered" || this.#owner.cursors.length > listedShardsMax) return;
    const pages = pagesAfter(this.#owner, this.iterator, { size, page }, (start, shard) => {
      const cursor = this.#cursorOf(start);
      return cursor?.shard === shard && cursor !== this.#cursor && this.#isOnly(cursor);
    });
    if (pages.length === 0) return;
    const paused = pages.map((ahead) => ({
      ...ahead,
      cursor: this.#owner.cursors.find(({ shard }) => shard === ahead.shard),
    }));
    this.#ahead = new PagesAhead(this.#owner, paused, () => {
      this.readNext();
      this.#owner.advance();
    });
    this.#ahead.start();
  }

  #take(cursor: ShardCursor, params: PageParams, outcome: Page): void {
    const page = this.iterator.read(params, outcome);
    const revision = outcome.clockMicros;
    // The page is read again if it was incomplete, or came from another shard.
    if (page === undefined || outcome.shard !== cursor.shard) return;
    // The read is linearizable, so only a damaged token can put the cursor ahead of it.
    if (revision < cursor.upTo)
      return this.#owner.fail("compacted", `shard ${cursor.shard} has not reached the token's revision`);
    cursor.limitTo(revision);
    this.#page = { kind: "buffered", ...page, cursor, revision, at: 0 };
  }
}

/** The event for a row of the initial state. */
export function putOf({ key, stored }: ScannedRow, values: boolean): Change {
  const { value, ...head } = stored;
  return { kind: "put", key, ...head, ...(values ? { value } : {}) };
}
