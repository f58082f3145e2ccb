import {
  compareBytes,
  decodeKey,
  isInside,
  type KeyspaceDescriptor,
  keyAfter,
  type ScanPage,
  type ScanRequest,
} from "#proto";
import type { ScannedItem } from "../../core/outcome.ts";
import { encodedRange, isEmptyRange } from "../../core/routes/key-ranges.ts";
import type { KeyRange } from "../../core/routes/route-map.ts";
import { shardsAhead, shardsAheadMax, shareOf } from "./read-ahead.ts";

/** A key range that remains to be read: initially one shard's portion, later what its pages have left. */
export interface Part {
  readonly keys: KeyRange;
  /** In a hash keyspace: the slots, as encoded boundaries. */
  readonly slots?: KeyRange;
  /** The number of pages read from it so far. */
  readonly pages: number;
  /** Its next row exceeds a share of the page. The row is fetched once this part comes first. */
  readonly isLarge: boolean;
}

/** The bounds and size of a page request for one part. */
export type PageParams = Pick<ScanRequest, "start" | "end" | "keys" | "limit" | "maxBytes" | "strict">;

/** The longest prefix of the rows read whose order is final. */
export interface MergedPage {
  readonly items: readonly ScannedItem[];
  /** Where the remainder starts (ends, in reverse). Undefined if nothing remains. */
  readonly rest: Uint8Array | undefined;
  /** Further requests could not extend the page. */
  readonly isFull: boolean;
}

export interface PageSize {
  readonly limit: number;
  readonly maxBytes: number;
}

/** A smaller share is not worth a request. */
const shareBytesMin = 16 * 1024;
/** What an item counts towards the size of a page, besides its key and value. */
export const itemOverheadBytes = 64;
/** A page of up to this many rows reads no shard ahead. It usually ends in the next one. */
const shortPageRowsMax = 100;
/** A scan probes ahead after this many empty shards in a row. An ordinary range may start with one. */
const emptyRunMin = 2;
/** A round then covers this multiple of the empty shards so far, which bounds the wasted probes. */
const probeGrowth = 4;
/** The page size of a probe. No row fits, so the response only says whether the part has one. */
const probeSize = { limit: 1, maxBytes: 1, strict: true };

type PartPage = Pick<ScanPage, "rows" | "rest" | "upTo">;

/**
 * K-way merge of shards' pages into user-key order. In a range keyspace, shards are consecutive; in a hash
 * keyspace, every shard holds some keys of any range. In both cases, a row is final once no part can contain
 * an earlier key, whichever shards hold the parts by then.
 */
export class ScanMerge {
  readonly #keyspace: KeyspaceDescriptor;
  readonly #reverse: boolean;
  /** Sorted in scan order. */
  #parts: Part[];
  /** Sorted in scan order. */
  readonly #found: ScannedItem[] = [];
  readonly #endOf: (key: Uint8Array) => Uint8Array | undefined;
  /** In a range keyspace: the number of empty parts since the last one with a row. */
  #emptyRun = 0;
  /** In a range keyspace: the number of shards whose part has ended. */
  #endedShards = 0;
  /** The parts that the current round reads ahead, or only tests for rows. */
  #ahead: readonly Part[] = [];

  /**
   * @param boundaries - the known shard boundaries, ascending
   * @param endOf - returns the end of the shard that holds a key, if that is known
   */
  constructor(
    keyspace: KeyspaceDescriptor,
    range: KeyRange,
    reverse: boolean,
    boundaries: readonly Uint8Array[],
    endOf: (key: Uint8Array) => Uint8Array | undefined,
  ) {
    this.#endOf = endOf;
    this.#keyspace = keyspace;
    this.#reverse = reverse;
    const parts = isEmptyRange(range) ? [] : partsOf(keyspace, range, reverse, boundaries);
    this.#parts = parts.sort((a, b) => this.#compareParts(a, b));
  }

  /** The requests needed to complete a page of this size, in scan order. */
  nextRequests(size: PageSize): Map<Part, PageParams> {
    const room = { limit: size.limit - this.#found.length, maxBytes: size.maxBytes };
    const mayReadAhead = size.limit > shortPageRowsMax && this.#endedShards > 0;
    const width = mayReadAhead ? shardsAhead(room.limit, this.#found.length / this.#endedShards) : 0;
    const probes =
      this.#emptyRun < emptyRunMin ? 0 : Math.min(probeGrowth * this.#emptyRun - 1, shardsAheadMax);
    this.#ahead = this.#partsAhead(Math.max(width, probes));
    const fitting = this.#fitting(size);
    const last = fitting < this.#found.length ? this.#found[fitting - 1] : undefined;
    const blocking = this.#parts.filter((part) => last === undefined || !this.#isBefore(last.key, part));
    const isHashed = this.#keyspace.partition === "hash";
    // With consecutive shards, the first may fill the page, so the next is not read yet.
    const selected = blocking.filter((part, i) => i === 0 || (isHashed && !part.isLarge));
    const share = Math.max(1, size.limit + 1 - this.#found.length) / selected.length;
    // Hashing spreads keys almost evenly. A part with more than its share is read again, with a doubled
    // limit.
    const spare = selected.length === 1 ? 0 : 3 * Math.sqrt(share);
    const growth = ({ pages }: Part): number => (isHashed ? 2 ** Math.min(pages, 10) : 1);
    const maxBytes = Math.max(shareBytesMin, Math.ceil(size.maxBytes / selected.length));
    const requests = new Map<Part, PageParams>(
      selected.map((part, i) => {
        const limit = Math.ceil(share + spare) * growth(part);
        // For all but the first part, learning the next key may be enough.
        return [part, { limit, maxBytes, strict: i > 0, ...this.#boundsOf(part) }];
      }),
    );
    const aheadSize = width > 0 ? shareOf(room, this.#ahead.length) : probeSize;
    for (const part of this.#ahead) requests.set(part, { ...aheadSize, ...part.keys });
    return requests;
  }

  /** Returns one part for each of the shards that follow the next. */
  #partsAhead(count: number): readonly Part[] {
    if (count === 0) return [];
    const width = count + 1;
    // The last part of a forward scan spans all remaining shards.
    for (let at = 0; !this.#reverse && at < width; at++) {
      const part = this.#parts[at];
      const end = part && this.#endOf(part.keys.start);
      if (part === undefined || end === undefined) break;
      this.#parts.splice(at, 1, ...split(part, [end]));
    }
    return this.#parts.slice(1, width);
  }

  /** Whether the missing pages of a round are of no use. A shard beyond the page must not delay the scan. */
  needsNoMore(pages: ReadonlyMap<Part, PartPage>, { limit }: PageSize): boolean {
    if (this.#ahead.length === 0) return false;
    const whole = this.#wholeParts(pages);
    const next = this.#parts[whole.length];
    const rows = whole.reduce((sum, part) => sum + (pages.get(part)?.rows.length ?? 0), this.#found.length);
    return rows > limit || (next !== undefined && pages.has(next));
  }

  /** The first parts, as far as each has ended within its page. */
  #wholeParts(pages: ReadonlyMap<Part, PartPage>): readonly Part[] {
    const firstOpen = this.#parts.findIndex((part) => !isWholePage(pages.get(part)));
    return firstOpen < 0 ? this.#parts : this.#parts.slice(0, firstOpen);
  }

  /** Merges the pages of one round. */
  take(pages: ReadonlyMap<Part, PartPage>): void {
    const { partition } = this.#keyspace;
    const areEmpty = partition === "range" && [...pages.values()].every(isEmptyPage);
    this.#emptyRun = areEmpty ? this.#emptyRun + pages.size : 0;
    const wasEmpty = this.#found.length === 0;
    const parts = this.#parts.filter((part) => !pages.has(part));
    const whole = this.#ahead.length > 0 ? this.#wholeParts(pages) : [];
    for (const [part, page] of pages) {
      // The part is read again from its start, so that its rows show one state of the shard.
      if (this.#ahead.includes(part) && !isEmptyPage(page) && !whole.includes(part)) {
        parts.push(part);
        continue;
      }
      const { rows, rest, upTo } = page;
      for (const { key, stored } of rows) this.#found.push({ key: decodeKey(key, partition), stored });
      const [before, beyond] = upTo === undefined ? [part] : cut(part, upTo);
      if (beyond !== undefined) parts.push({ ...beyond, ...fresh });
      if (rest === undefined && partition === "range") this.#endedShards += 1;
      if (rest === undefined) continue;
      const keys = this.#reverse ? { ...before.keys, end: rest } : { ...before.keys, start: rest };
      parts.push({ ...before, keys, pages: part.pages + 1, isLarge: rows.length === 0 });
    }
    this.#parts = parts.sort((a, b) => this.#compareParts(a, b));
    // The rows of one page are in order already.
    if (wasEmpty && pages.size === 1) return;
    this.#found.sort((a, b) => (this.#reverse ? compareBytes(b.key, a.key) : compareBytes(a.key, b.key)));
  }

  page(size: PageSize): MergedPage {
    const [first] = this.#parts;
    const fitting = this.#fitting(size);
    // The rows are sorted, so the search from the end usually stops at once.
    const certain =
      this.#found.findLastIndex(({ key }) => first === undefined || this.#isBefore(key, first)) + 1;
    if (certain < fitting)
      return { items: this.#found.slice(0, certain), rest: first && this.#boundOf(first), isFull: false };
    const items = this.#found.slice(0, fitting);
    const last = items.at(-1);
    if (fitting < this.#found.length && last !== undefined)
      return { items, rest: this.#reverse ? last.key : keyAfter(last.key), isFull: true };
    return { items, rest: first && this.#boundOf(first), isFull: first === undefined };
  }

  /** How many of the rows found fit in a page. The first row always fits. */
  #fitting({ limit, maxBytes }: PageSize): number {
    let bytes = 0;
    let count = 0;
    for (const { key, stored } of this.#found) {
      bytes += key.length + stored.value.length + itemOverheadBytes;
      if (count === limit || (count > 0 && bytes > maxBytes)) break;
      count += 1;
    }
    return count;
  }

  /** The part has no unread key before this bound, in scan order. */
  #boundOf({ keys }: Part): Uint8Array {
    return this.#reverse ? keys.end : keys.start;
  }

  #isBefore(key: Uint8Array, part: Part): boolean {
    const bound = this.#boundOf(part);
    if (!this.#reverse) return compareBytes(key, bound) < 0;
    return bound.length > 0 && compareBytes(key, bound) >= 0;
  }

  #compareParts(a: Part, b: Part): number {
    const x = this.#boundOf(a);
    const y = this.#boundOf(b);
    if (!this.#reverse) return compareBytes(x, y);
    // An unbounded end sorts after all others.
    return x.length === 0 || y.length === 0 ? x.length - y.length : compareBytes(y, x);
  }

  #boundsOf({ keys, slots }: Part): Pick<ScanRequest, "start" | "end" | "keys"> {
    return slots === undefined ? keys : { ...slots, keys: { ...keys, slots: this.#keyspace.slots } };
  }
}

const fresh = { pages: 0, isLarge: false };

/** A page that ends at an unknown boundary leaves a part of its own. */
function isWholePage(page: PartPage | undefined): boolean {
  return page !== undefined && page.rest === undefined && page.upTo === undefined;
}

function isEmptyPage(page: PartPage | undefined): boolean {
  return page?.rows.length === 0 && page.rest === undefined;
}

function partsOf(
  keyspace: KeyspaceDescriptor,
  keys: KeyRange,
  reverse: boolean,
  boundaries: readonly Uint8Array[],
): Part[] {
  if (keyspace.partition === "hash")
    return split({ keys, slots: encodedRange(keyspace, keys), ...fresh }, boundaries);
  // A response says where the next shard starts, but not the previous one. A reverse scan therefore splits up
  // front.
  return reverse ? split({ keys, ...fresh }, boundaries) : [{ keys, ...fresh }];
}

function split(whole: Part, boundaries: readonly Uint8Array[]): Part[] {
  const parts: Part[] = [];
  let rest = whole;
  for (const boundary of boundaries) {
    if (!isInside(boundary, rest.slots ?? rest.keys)) continue;
    const [before, beyond] = cut(rest, boundary);
    parts.push(before);
    rest = beyond;
  }
  return [...parts, rest];
}

/** Splits a part at an encoded boundary. */
function cut(part: Part, at: Uint8Array): [before: Part, beyond: Part] {
  const { keys, slots } = part;
  return slots === undefined
    ? [
        { ...part, keys: { ...keys, end: at } },
        { ...part, keys: { ...keys, start: at } },
      ]
    : [
        { ...part, slots: { ...slots, end: at } },
        { ...part, slots: { ...slots, start: at } },
      ];
}
