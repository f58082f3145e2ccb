import { type Change, inRange, keyAfter, type ScannedRow } from "#proto";
import { type Cancel, invariant } from "#runtime";
import type { ReadPermit } from "../../core/admission/read-admission.ts";
import type { Failure, PageOutcome } from "../../core/outcome.ts";
import { PageCall } from "../scan/page-call.ts";
import type { PageParams } from "../scan/scan-merge.ts";
import type { KeyIterator, KeyPage } from "./key-iterator.ts";
import type { CursorOwner, ShardCursor } from "./shard-cursor.ts";

const pageTimeoutMs = 10_000;

export type PageOwner = Pick<CursorOwner, "context" | "routes" | "values" | "advance" | "fail">;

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
      this.discard();
      return undefined;
    }
    page.cursor.lastDelivered = page.revision;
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
    if (this.#page.kind !== "idle" || this.iterator.isExhausted) return;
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
    if (this.#page.kind === "reading") this.#page.call.cancel();
    this.#page = { kind: "idle" };
  }

  /** Discards the page and unpauses the cursor. */
  end(): void {
    this.discard();
    this.#cursor?.limitTo(Number.POSITIVE_INFINITY);
  }

  #send(cursor: ShardCursor, params: PageParams): void {
    const call = new InitialPage(this.#owner, params, (outcome) => {
      this.#page = { kind: "idle" };
      this.#take(cursor, params, outcome);
    });
    this.#page = { kind: "reading", call };
    call.start();
  }

  #take(cursor: ShardCursor, params: PageParams, outcome: Exclude<PageOutcome, Failure>): void {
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

/** The read of one page of an initial state, in a queue with those of all watches (R90). */
export class InitialPage {
  readonly #owner: PageOwner;
  readonly #params: PageParams;
  readonly #take: (outcome: Exclude<PageOutcome, Failure>) => void;
  #withdraw: Cancel | undefined;
  #started: { readonly call: PageCall; readonly permit: ReadPermit } | undefined;

  /** @param take - not called after a failure, which ends the watch */
  constructor(owner: PageOwner, params: PageParams, take: (outcome: Exclude<PageOutcome, Failure>) => void) {
    this.#owner = owner;
    this.#params = params;
    this.#take = take;
  }

  start(): void {
    this.#withdraw = this.#owner.context.largeReads.admitInitialState((permit) => this.#send(permit));
  }

  cancel(): void {
    this.#withdraw?.();
    this.#started?.call.cancel();
    this.#started?.permit.release();
  }

  #send(permit: ReadPermit): void {
    const owner = this.#owner;
    const { context, routes, values } = owner;
    const { hasWaited } = permit;
    const scan = {
      consistency: "linearizable",
      reverse: false,
      keysOnly: !values,
      hasWaited,
      requester: permit,
    } as const;
    const call = new PageCall(context, routes, scan, this.#params, pageTimeoutMs, (outcome) => {
      if (outcome.kind === "failed") owner.fail("unavailable", outcome.detail);
      else {
        const { rows } = outcome;
        permit.countPage(
          rows.length,
          rows.reduce((sum, { key, stored }) => sum + key.length + stored.value.length, 0),
        );
        this.#take(outcome);
        owner.advance();
      }
      permit.release();
    });
    this.#started = { call, permit };
    call.advance();
  }
}

/** The event for a row of the initial state. */
export function putOf({ key, stored }: ScannedRow, values: boolean): Change {
  const { value, ...head } = stored;
  return { kind: "put", key, ...head, ...(values ? { value } : {}) };
}
