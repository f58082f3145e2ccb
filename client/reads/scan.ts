import type { Call, Listing, ScanOptions } from "../base/types.ts";
import type { Caller, Query } from "../calls/caller.ts";
import { callJson } from "../calls/space.ts";
import type { JsonBytes } from "../values/bytes.ts";
import type { Item } from "../values/entry.ts";

/** The most entries that one request asks for. */
const pageLimit = 1_000;

export interface ScannedItem extends Item {
  readonly key: JsonBytes;
}

/** @returns null for an item that is skipped */
type Reader<E> = (item: ScannedItem) => E | Promise<E | null>;
type PageOptions = Call & Pick<ScanOptions, "cursor" | "limit">;

/** A paginated scan or history. Each page is a separate call, which any node can serve. */
export class Pages<E> implements Listing<E> {
  readonly #caller: Caller;
  readonly #path: string;
  readonly #query: Query;
  readonly #options: PageOptions;
  readonly #read: Reader<E>;

  constructor(caller: Caller, path: string, query: Query, options: PageOptions, read: Reader<E>) {
    this.#caller = caller;
    this.#path = path;
    this.#query = query;
    this.#options = options;
    this.#read = read;
  }

  async *pages(): AsyncGenerator<{ readonly entries: readonly E[]; readonly cursor: string | null }> {
    let { cursor, limit: left = Number.POSITIVE_INFINITY } = this.#options;
    do {
      const query = { ...this.#query, cursor, limit: Math.min(left, pageLimit) };
      const page = await callJson<{ items: ScannedItem[]; cursor: string | null }>(
        this.#caller,
        { method: "GET", path: this.#path, query },
        this.#options,
      );
      const entries = (await Promise.all(page.items.map(this.#read))).filter((entry) => entry !== null);
      left -= entries.length;
      yield { entries, cursor: page.cursor };
      cursor = page.cursor ?? undefined;
    } while (cursor !== undefined && left > 0);
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<E> {
    for await (const { entries } of this.pages()) yield* entries;
  }

  toArray(): Promise<E[]> {
    return arrayOf(this);
  }
}

export async function arrayOf<E>(items: AsyncIterable<E>): Promise<E[]> {
  const list: E[] = [];
  for await (const item of items) list.push(item);
  return list;
}
