import { equalBytes } from "#proto";
import type { Cancel } from "#runtime";
import type { ReadPermit } from "../../core/admission/read-admission.ts";
import { type Page, PageRound } from "../scan/page-round.ts";
import type { PageParams } from "../scan/scan-merge.ts";
import { countInitialPage, initialSpecOf, type PageOwner, pageTimeoutMs } from "./initial-page.ts";
import type { ShardCursor } from "./shard-cursor.ts";

/** The first page of a shard that the initial state has not reached yet. */
export interface PageAhead {
  readonly cursor: ShardCursor;
  readonly params: PageParams;
  /** Undefined until the shard has responded. */
  page?: Page;
}

/**
 * Reads the first pages of the following shards of an initial state concurrently. Each shard's cursor is
 * paused from before its read until its page is taken or discarded, and never passes the page's revision
 * meanwhile. A page is therefore as valid as one that is read in its turn (R27).
 */
export class PagesAhead {
  readonly #owner: PageOwner;
  readonly #onChange: () => void;
  /** The pages that are not taken yet, in the order of their keys. */
  #pages: PageAhead[];
  #withdraw: Cancel | undefined;
  #started: { readonly round: PageRound<PageAhead>; readonly permit: ReadPermit } | undefined;

  /**
   * @param pages - at least one
   * @param onChange - called after a page has arrived, or the read has failed
   */
  constructor(owner: PageOwner, pages: readonly PageAhead[], onChange: () => void) {
    this.#owner = owner;
    this.#onChange = onChange;
    this.#pages = [...pages];
  }

  get cursors(): readonly ShardCursor[] {
    return this.#pages.map(({ cursor }) => cursor);
  }

  start(): void {
    for (const cursor of this.cursors) cursor.limitTo(cursor.upTo);
    this.#withdraw = this.#owner.context.largeReads.admitInitialState((permit) => this.#send(permit));
  }

  /** The first page, if it starts where `params` does. */
  peek(cursor: ShardCursor, params: PageParams): PageAhead | undefined {
    const [first] = this.#pages;
    return first?.cursor === cursor && equalBytes(first.params.start, params.start) ? first : undefined;
  }

  /** Removes the first page. Its cursor stays paused. */
  shift(): void {
    this.#pages.shift();
  }

  /** Discards the remaining pages, and unpauses their cursors. */
  discard(): void {
    this.#withdraw?.();
    this.#started?.round.cancel();
    this.#started?.permit.release();
    this.#discardFrom(0);
  }

  #discardFrom(at: number): void {
    for (const { cursor } of this.#pages.splice(at)) cursor.limitTo(Number.POSITIVE_INFINITY);
  }

  #send(permit: ReadPermit): void {
    const { context, routes } = this.#owner;
    const round = new PageRound<PageAhead>(context, routes, {
      spec: initialSpecOf(this.#owner, permit),
      timeoutMs: pageTimeoutMs,
      shardsAtOnce: undefined,
      mayShare: false,
      onPage: (ahead, page) => {
        countInitialPage(permit, page);
        this.#take(ahead, page);
        this.#onChange();
      },
      done: (failure) => {
        permit.release();
        if (failure === undefined) return;
        // The shard is read again in its turn, and only a failure then ends the watch.
        this.#discardFrom(0);
        this.#onChange();
      },
    });
    this.#started = { round, permit };
    round.start(new Map(this.#pages.map((ahead) => [ahead, ahead.params])));
  }

  #take(ahead: PageAhead, page: Page): void {
    const { cursor } = ahead;
    const at = this.#pages.indexOf(ahead);
    if (at < 0) return;
    // A larger shard takes several pages, for which the later cursors must not stay paused.
    const isWhole = page.rest === undefined && page.shard === cursor.shard;
    if (!isWhole || page.clockMicros < cursor.upTo) return this.#discardFrom(at);
    ahead.page = page;
    // The cursors reach their pages' revisions concurrently too.
    cursor.limitTo(page.clockMicros);
  }
}
