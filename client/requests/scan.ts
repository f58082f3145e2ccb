import type { Call, Listing, ScanOptions } from "../base/types.ts";
import type { JsonBytes } from "../values/bytes.ts";
import type { Item } from "../values/entry.ts";
import type { Caller, Query } from "./caller.ts";
import { callPage } from "./pages.ts";

/** The most entries that one request asks for. */
export const pageLimit = 1_000;

export interface ScannedItem extends Item {
  readonly key: JsonBytes;
}

/** @returns null for an item that is skipped */
type Reader<E> = (item: ScannedItem) => E | Promise<E | null>;
type PageOptions = Call & Pick<ScanOptions, "cursor" | "limit">;

interface PageOf<E> {
  readonly entries: readonly E[];
  readonly cursor: string | null;
}

/** Fetches at most `limit` items after the cursor. */
type FetchPage<E> = (cursor: string | undefined, limit: number) => Promise<PageOf<E>>;

/** A listing that is fetched page by page. */
export class Paged<E> implements Listing<E> {
  readonly #options: PageOptions;
  readonly #nextPage: FetchPage<E>;

  constructor(options: PageOptions, nextPage: FetchPage<E>) {
    this.#options = options;
    this.#nextPage = nextPage;
  }

  async *pages(): AsyncGenerator<PageOf<E>> {
    let { cursor, limit: left = Number.POSITIVE_INFINITY } = this.#options;
    do {
      const page = await this.#nextPage(cursor, left);
      left -= page.entries.length;
      cursor = page.cursor ?? undefined;
      yield page;
    } while (cursor !== undefined && left > 0);
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<E> {
    for await (const { entries } of this.pages()) yield* entries;
  }

  async toArray(): Promise<E[]> {
    const all: E[] = [];
    for await (const { entries } of this.pages()) all.push(...entries);
    return all;
  }
}

/** A listing in one order. Each page is a separate call, which any node can serve. */
export class PagedListing<E> extends Paged<E> {
  constructor(caller: Caller, path: string, query: Query, options: PageOptions, read: Reader<E>) {
    super(options, async (cursor, limit) => {
      const request = {
        method: "GET",
        path,
        query: { ...query, cursor, limit: Math.min(limit, pageLimit) },
      } as const;
      const page = await callPage<{ items: ScannedItem[]; cursor: string | null }>(caller, request, options);
      const entries = (await Promise.all(page.items.map(read))).filter((entry) => entry !== null);
      return { entries, cursor: page.cursor };
    });
  }
}

/** @param list - starts each pass */
export function listingOf<E>(list: () => AsyncGenerator<E>): Listing<E> {
  return { [Symbol.asyncIterator]: list, toArray: () => arrayOf(list()) };
}

export async function arrayOf<E>(items: AsyncIterable<E>): Promise<E[]> {
  const list: E[] = [];
  for await (const item of items) list.push(item);
  return list;
}
