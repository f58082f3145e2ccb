import { type Code, inRange, keyAfter, type ScannedRow } from "#proto";
import type { Context } from "../calls/call.ts";
import type { Failure, PageOutcome } from "../outcome.ts";
import type { KeyspaceRoutes } from "../routes/route-map.ts";
import { PageCall } from "../scan/page-call.ts";
import type { PageParams } from "../scan/scan-merge.ts";
import type { KeyIterator, KeyPage } from "./key-iterator.ts";
import type { ShardCursor } from "./shard-cursor.ts";

const pageTimeoutMs = 10_000;

/** What the initial state needs from its watch. */
export interface InitialStateOwner {
  readonly context: Context;
  readonly routes: KeyspaceRoutes;
  readonly values: boolean;
  readonly cursors: readonly ShardCursor[];
  advance(): void;
  fail(code: Code, detail: string): void;
}

interface Page extends KeyPage {
  /** The page is the shard's state at this revision. */
  readonly revision: number;
}

/**
 * Delivers the current values of the selected keys, page by page, while changes continue. A page is its shard's state
 * at one revision. To avoid gaps and duplicates, the shard's cursor is paused while the page is read. The cursor then
 * delivers the changes up to that revision for keys of earlier pages, and the page's rows follow.
 */
export class InitialState {
  readonly iterator: KeyIterator;
  readonly #owner: InitialStateOwner;
  #call: PageCall | undefined;
  /** The paused cursor. */
  #cursor: ShardCursor | undefined;
  #page: Page | undefined;
  #deliveredRows = 0;

  constructor(owner: InitialStateOwner, iterator: KeyIterator) {
    this.#owner = owner;
    this.iterator = iterator;
  }

  /** The page's cursor and revision, once the page's rows can be delivered. */
  get ready(): { readonly cursor: ShardCursor; readonly revision: number } | undefined {
    const [cursor, page] = [this.#cursor, this.#page];
    if (cursor === undefined || page === undefined || !this.#owner.cursors.includes(cursor)) return undefined;
    const { revision } = page;
    return cursor.next === undefined && cursor.upTo >= revision ? { cursor, revision } : undefined;
  }

  /** Takes the next row of the ready page. Returns undefined at the end of the page. */
  shift(): ScannedRow | undefined {
    const page = this.#page;
    const row = page?.rows[this.#deliveredRows];
    if (page === undefined || row === undefined) {
      this.iterator.position = page?.after ?? this.iterator.position;
      this.discard();
      return undefined;
    }
    this.#deliveredRows += 1;
    this.#cursor?.recordDelivered(page.revision);
    this.iterator.position = { ...this.iterator.position, next: keyAfter(row.key) };
    return row;
  }

  /** Requests the next page, unless one is buffered or in flight. */
  readNext(): void {
    const { cursors } = this.#owner;
    /** A page may span a whole shard, so it needs the shard's only cursor. */
    const isOnly = (cursor: ShardCursor): boolean =>
      cursors.includes(cursor) && cursors.every((other) => other === cursor || other.shard !== cursor.shard);
    if (this.#cursor !== undefined && !isOnly(this.#cursor)) {
      this.end();
      this.#cursor = undefined;
    }
    if (this.#call !== undefined || this.#page !== undefined || this.iterator.isExhausted) return;
    const params = this.iterator.params();
    const cursor = cursors.find(({ range }) => inRange(params.start, range.start, range.end));
    // While the next page has to wait, a paused cursor would keep the others from catching up.
    if (cursor !== this.#cursor) this.#cursor?.limitTo(Number.POSITIVE_INFINITY);
    this.#cursor = cursor !== undefined && isOnly(cursor) ? cursor : undefined;
    if (cursor === undefined || this.#cursor === undefined) return;
    cursor.limitTo(cursor.upTo);
    this.#send(cursor, params);
  }

  /** Discards undelivered rows. They can be read again. */
  discard(): void {
    this.#call?.cancel();
    this.#call = undefined;
    this.#page = undefined;
    this.#deliveredRows = 0;
  }

  /** Discards the page and unpauses the cursor. */
  end(): void {
    this.discard();
    this.#cursor?.limitTo(Number.POSITIVE_INFINITY);
  }

  #send(cursor: ShardCursor, params: PageParams): void {
    const { context, routes, values } = this.#owner;
    const scan = { consistency: "linearizable", reverse: false, keysOnly: !values } as const;
    const call = new PageCall(context, routes, scan, params, pageTimeoutMs, (outcome) => {
      this.#call = undefined;
      if (outcome.kind === "failed") this.#owner.fail("unavailable", outcome.detail);
      else {
        this.#take(cursor, params, outcome);
        this.#owner.advance();
      }
    });
    this.#call = call;
    context.inFlight.join();
    call.advance();
  }

  #take(cursor: ShardCursor, params: PageParams, outcome: Exclude<PageOutcome, Failure>): void {
    const page = this.iterator.read(params, outcome);
    const revision = outcome.clockMicros;
    // Read the page again if it came from another shard, or from a replica that lags behind the cursor.
    if (page === undefined || outcome.shard !== cursor.shard || revision < cursor.upTo) return;
    cursor.limitTo(revision);
    this.#page = { ...page, revision };
  }
}
