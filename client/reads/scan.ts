import type { Entry, Page, Scan, ScanOptions } from "../base/types.ts";
import { callJson, freshness, type Space } from "../calls/space.ts";
import type { JsonBytes } from "../values/bytes.ts";
import type { Item } from "../values/entry.ts";

/** The most entries that one request asks for. */
const pageLimit = 1_000;

export interface ScannedItem extends Item {
  readonly key: JsonBytes;
}

/** @returns null for an item that is skipped */
type Reader<T> = (item: ScannedItem) => Entry<T> | Promise<Entry<T> | null>;

/** A paginated scan. Each page is a separate call, which any node can serve. */
export class Pages<T> implements Scan<T> {
  readonly #space: Space;
  readonly #selector: string;
  readonly #options: ScanOptions;
  readonly #read: Reader<T>;

  constructor(space: Space, selector: string, options: ScanOptions, read: Reader<T>) {
    this.#space = space;
    this.#selector = selector;
    this.#options = options;
    this.#read = read;
  }

  async *pages(): AsyncGenerator<Page<T>> {
    const { caller, path } = this.#space;
    const { reverse, keysOnly: keys_only, consistency } = this.#options;
    const shape = { reverse, keys_only, ...freshness(consistency) };
    let { cursor, limit: left = Number.POSITIVE_INFINITY } = this.#options;
    do {
      const query = { ...shape, cursor, limit: Math.min(left, pageLimit) };
      const request = { method: "GET", path: `${path}/scan?${this.#selector}`, query } as const;
      const page = await callJson<{ items: ScannedItem[]; cursor: string | null }>(
        caller,
        request,
        this.#options,
      );
      const entries = (await Promise.all(page.items.map(this.#read))).filter((entry) => entry !== null);
      left -= entries.length;
      yield { entries, cursor: page.cursor };
      cursor = page.cursor ?? undefined;
    } while (cursor !== undefined && left > 0);
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Entry<T>> {
    for await (const { entries } of this.pages()) yield* entries;
  }
}
