import { equalBytes, type GroupId } from "#proto";
import type { Cancel } from "#runtime";
import type { ReadPermit } from "../../core/admission/read-admission.ts";
import { type Page, PageRound } from "../scan/page-round.ts";
import { shardsAhead, shareOf } from "../scan/read-ahead.ts";
import type { PageParams } from "../scan/scan-merge.ts";
import { countInitialPage, initialSpecOf, type PageOwner, pageTimeoutMs } from "./initial-page.ts";
import type { KeyIterator } from "./key-iterator.ts";
import type { ShardCursor } from "./shard-cursor.ts";

/** The first page of a shard that the initial state has not reached yet. */
export interface PageAhead {
  readonly shard: GroupId;
  /** Absent in an ordered watch, whose pages are fuzzy and pause no cursor. */
  readonly cursor?: ShardCursor | undefined;
  readonly params: PageParams;
  /** Undefined until the shard has responded. */
  page?: Page;
}

/**
 * The pages to read concurrently after `page`, which was read with `size`. Together they have that size.
 * @param mayRead - whether the shard at a key may be read ahead
 * @returns none unless `page` has ended with its shard, and at least two shards qualify
 */
export function pagesAfter(
  { context, routes }: PageOwner,
  iterator: KeyIterator,
  { size, page }: { readonly size: PageParams; readonly page: Page },
  mayRead: (start: Uint8Array, shard: GroupId) => boolean = () => true,
): readonly PageAhead[] {
  if (page.rest !== undefined || page.upTo === undefined) return [];
  const width = shardsAhead(size.limit, page.rows.length);
  const pages: PageAhead[] = [];
  for (let start = page.upTo; pages.length < width && start.length > 0;) {
    const params = iterator.paramsFrom(start);
    const shard = context.cache.lookup(routes, start)?.shard;
    if (params === undefined || shard === undefined || !mayRead(start, shard.id)) break;
    pages.push({ shard: shard.id, params });
    start = shard.end;
  }
  if (pages.length < 2) return [];
  const share = shareOf(size, pages.length);
  return pages.map(({ shard, params }) => ({ shard, params: { ...params, ...share } }));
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
    return this.#pages.flatMap(({ cursor }) => cursor ?? []);
  }

  start(): void {
    for (const cursor of this.cursors) cursor.limitTo(cursor.upTo);
    this.#withdraw = this.#owner.context.largeReads.admitInitialState((permit) => this.#send(permit));
  }

  /** The first page, if it starts where `params` does. */
  peek(params: PageParams, cursor?: ShardCursor): PageAhead | undefined {
    const [first] = this.#pages;
    if (first === undefined || first.cursor !== cursor) return undefined;
    return equalBytes(first.params.start, params.start) ? first : undefined;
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
    for (const { cursor } of this.#pages.splice(at)) cursor?.limitTo(Number.POSITIVE_INFINITY);
  }

  #send(permit: ReadPermit): void {
    const { context, routes } = this.#owner;
    const round = new PageRound<PageAhead>(context, routes, {
      spec: initialSpecOf(this.#owner, permit),
      timeoutMs: pageTimeoutMs,
      shardsAtOnce: undefined,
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
    const isWhole = page.rest === undefined && page.shard === ahead.shard;
    if (!isWhole || page.clockMicros < (cursor?.upTo ?? 0)) return this.#discardFrom(at);
    ahead.page = page;
    // The cursors reach their pages' revisions concurrently too.
    cursor?.limitTo(page.clockMicros);
  }
}
