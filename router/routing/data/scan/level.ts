import { compareBytes, isBefore, noBytes, prefixEnd } from "#proto";
import type { Failure, ScannedItem, ScanOutcome } from "../../core/outcome.ts";
import { laterKey } from "../../core/routes/key-ranges.ts";
import type { ScanParams } from "./scan.ts";
import { itemOverheadBytes, type PageSize } from "./scan-merge.ts";

/** A key, or a common prefix. A prefix has the metadata of the key by which it was found, and no value. */
export interface ListedItem extends ScannedItem {
  readonly isPrefix?: true;
}

type Scanned = Exclude<ScanOutcome, Failure>;
type Direction = Pick<ScanParams, "range" | "reverse">;

/**
 * The size of the first read, and the minimum of later ones. Reading that many rows costs a shard about as
 * much as the request itself.
 */
const defaultSizeMin: PageSize = { limit: 32, maxBytes: 64 * 1024 };
/** A read is at most this multiple of the results of the previous one, which bounds the discarded rows. */
const growth = 8;

/**
 * Lists one level of keys by a skip scan. The keys that contain the delimiter after the level's prefix are
 * replaced by their common prefix, which ends with its first occurrence. The next read starts beyond all keys
 * of that prefix, so the cost follows the number of results, and the position between two reads is still one
 * key. Shards see only ordinary scans.
 *
 * The caller reads in a loop: `narrow` sizes each read, and `collapse` converts its page.
 */
export class Level {
  readonly #prefixBytes: number;
  readonly #delimiter: Uint8Array;
  readonly #sizeMin: PageSize;
  #size: PageSize;

  /**
   * @param prefix - every key that is read starts with it
   * @param delimiter - not empty
   */
  constructor(prefix: Uint8Array, delimiter: Uint8Array, sizeMin: PageSize = defaultSizeMin) {
    this.#prefixBytes = prefix.length;
    this.#delimiter = delimiter;
    this.#sizeMin = sizeMin;
    this.#size = sizeMin;
  }

  /** Reduces the size of the next read. A page has no more results than rows, so it bounds both. */
  narrow<Intent extends PageSize>(intent: Intent): Intent {
    const limit = Math.min(intent.limit, this.#size.limit);
    return { ...intent, limit, maxBytes: Math.min(intent.maxBytes, this.#size.maxBytes) };
  }

  /** Replaces the rows of a page with their results, and moves its `rest` beyond the last common prefix. */
  collapse({ rest: unread, ...page }: Scanned, direction: Direction): Scanned {
    const items: ListedItem[] = [];
    let bytes = 0;
    for (const row of page.items) {
      const item = this.#resultOf(row);
      const previous = items.at(-1);
      if (previous !== undefined && compareBytes(previous.key, item.key) === 0) continue;
      items.push(item);
      bytes += item.key.length + item.stored.value.length + itemOverheadBytes;
    }
    this.#size = {
      limit: Math.max(this.#sizeMin.limit, growth * items.length),
      maxBytes: Math.max(this.#sizeMin.maxBytes, growth * bytes),
    };
    const last = items.at(-1);
    const rest = unread !== undefined && last?.isPrefix ? skip(last.key, unread, direction) : unread;
    return { ...page, items, ...(rest === undefined ? {} : { rest }) };
  }

  #resultOf(row: ScannedItem): ListedItem {
    const { key, stored } = row;
    const at = Buffer.from(key.buffer, key.byteOffset, key.length).indexOf(
      this.#delimiter,
      this.#prefixBytes,
    );
    if (at < 0) return row;
    const prefix = key.subarray(0, at + this.#delimiter.length);
    return { key: prefix, stored: { ...stored, value: noBytes }, isPrefix: true };
  }
}

/**
 * The position that is beyond both the rows read and all keys with the prefix, in scan order.
 * @returns undefined if the range has nothing there
 */
function skip(prefix: Uint8Array, unread: Uint8Array, { range, reverse }: Direction): Uint8Array | undefined {
  if (reverse) {
    const end = compareBytes(prefix, unread) < 0 ? prefix : unread;
    return compareBytes(end, range.start) > 0 ? end : undefined;
  }
  const beyond = prefixEnd(prefix);
  if (beyond === undefined) return undefined;
  const start = laterKey(beyond, unread);
  return isBefore(start, range.end) ? start : undefined;
}
