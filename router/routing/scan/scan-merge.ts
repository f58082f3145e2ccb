import {
  compareBytes,
  decodeKey,
  type KeyspaceDescriptor,
  keyBehind,
  type ScanPage,
  type ScanRequest,
  sharedSlot,
  slotBoundary,
} from "#proto";
import type { ScannedItem } from "../outcome.ts";
import type { KeyRange } from "../routes/route-map.ts";

/** Keys that are still to be read: at first a shard's share, then what its pages leave. */
export interface Part {
  readonly keys: KeyRange;
  /** In a hash keyspace: of which slots, as encoded boundaries. */
  readonly slots?: KeyRange;
  /** How many have come of it. */
  readonly pages: number;
  /** Its next row is there, and too large for a share: it is sent when its turn has come. */
  readonly isLarge: boolean;
}

/** What to ask for of a part. */
export type PageWish = Pick<ScanRequest, "start" | "end" | "keys" | "limit" | "maxBytes" | "strict">;

/** What comes first for certain, of all that is known. */
export interface MergedPage {
  readonly items: readonly ScannedItem[];
  /** Where the rest begins, and in reverse where it ends; undefined when nothing is left. */
  readonly rest: Uint8Array | undefined;
  /** Asking on could not make it longer. */
  readonly isFull: boolean;
}

export interface PageSize {
  readonly limit: number;
  readonly maxBytes: number;
}

/** Less is not worth a request. */
const shareBytesMin = 16 * 1024;
/** Of an item, besides its key and value. */
const itemOverheadBytes = 64;

/**
 * Brings shards' pages into the order of the users' keys. In a range keyspace shards follow each other; in a hash
 * keyspace each has its share of any range. Either way a key is certain once no part can hold one before it, whichever
 * shards the parts are in by then.
 */
export class ScanMerge {
  readonly #keyspace: KeyspaceDescriptor;
  readonly #reverse: boolean;
  /** The next one first. */
  #parts: Part[];
  /** In order. */
  readonly #found: ScannedItem[] = [];

  /** @param boundaries - between shards, ascending, as far as they are known */
  constructor(
    keyspace: KeyspaceDescriptor,
    range: KeyRange,
    reverse: boolean,
    boundaries: readonly Uint8Array[],
  ) {
    this.#keyspace = keyspace;
    this.#reverse = reverse;
    const isEmpty = range.end.length > 0 && compareBytes(range.start, range.end) >= 0;
    const parts = isEmpty ? [] : partsOf(keyspace, range, reverse, boundaries);
    this.#parts = parts.sort((a, b) => this.#compareParts(a, b));
  }

  /** The parts without which a page of this size is not certain, the first one first. */
  wanted(size: PageSize): Map<Part, PageWish> {
    const fitting = this.#fitting(size);
    const last = fitting < this.#found.length ? this.#found[fitting - 1] : undefined;
    const inTheWay = this.#parts.filter((part) => last === undefined || !this.#isBefore(last.key, part));
    const isHashed = this.#keyspace.partition === "hash";
    // Where one shard's keys come before the next one's, that one may not be needed.
    const asked = inTheWay.filter((part, i) => i === 0 || (isHashed && !part.isLarge));
    const share = Math.max(1, size.limit + 1 - this.#found.length) / asked.length;
    // Hashes spread keys evenly, but for some: who holds more than its share is asked again, for ever more.
    const spare = asked.length === 1 ? 0 : 3 * Math.sqrt(share);
    const growth = ({ pages }: Part): number => (isHashed ? 2 ** Math.min(pages, 10) : 1);
    const maxBytes = Math.max(shareBytesMin, Math.ceil(size.maxBytes / asked.length));
    return new Map(
      asked.map((part, i) => {
        const limit = Math.ceil(share + spare) * growth(part);
        // Of the others it may be enough to know where they go on.
        return [part, { ...this.#boundsOf(part), limit, maxBytes, strict: i > 0 }];
      }),
    );
  }

  /** Pages of parts have come. */
  take(pages: ReadonlyMap<Part, Pick<ScanPage, "rows" | "rest" | "upTo">>): void {
    const { partition } = this.#keyspace;
    const parts = this.#parts.filter((part) => !pages.has(part));
    for (const [part, { rows, rest, upTo }] of pages) {
      for (const { key, stored } of rows) this.#found.push({ key: decodeKey(key, partition), stored });
      const [before, beyond] = upTo === undefined ? [part] : cut(part, upTo);
      if (beyond !== undefined) parts.push({ ...beyond, ...fresh });
      if (rest === undefined) continue;
      const keys = this.#reverse ? { ...before.keys, end: rest } : { ...before.keys, start: rest };
      parts.push({ ...before, keys, pages: part.pages + 1, isLarge: rows.length === 0 });
    }
    this.#parts = parts.sort((a, b) => this.#compareParts(a, b));
    this.#found.sort((a, b) => (this.#reverse ? compareBytes(b.key, a.key) : compareBytes(a.key, b.key)));
  }

  page(size: PageSize): MergedPage {
    const [first] = this.#parts;
    const fitting = this.#fitting(size);
    const uncertain = this.#found.findIndex(({ key }) => first !== undefined && !this.#isBefore(key, first));
    if (uncertain >= 0 && uncertain < fitting)
      return { items: this.#found.slice(0, uncertain), rest: first && this.#boundOf(first), isFull: false };
    const items = this.#found.slice(0, fitting);
    const last = items.at(-1);
    if (fitting < this.#found.length && last !== undefined)
      return { items, rest: this.#reverse ? last.key : keyBehind(last.key), isFull: true };
    return { items, rest: first && this.#boundOf(first), isFull: first === undefined };
  }

  /** How many of the keys found have room in a page: one at least. */
  #fitting({ limit, maxBytes }: PageSize): number {
    let bytes = 0;
    for (const [i, { key, stored }] of this.#found.entries()) {
      bytes += key.length + stored.value.length + itemOverheadBytes;
      if (i === limit || (i > 0 && bytes > maxBytes)) return i;
    }
    return this.#found.length;
  }

  /** Between this and the start of the walk nothing of the part is left. */
  #boundOf({ keys }: Part): Uint8Array {
    return this.#reverse ? keys.end : keys.start;
  }

  #isBefore(key: Uint8Array, part: Part): boolean {
    const bound = this.#boundOf(part);
    if (!this.#reverse) return compareBytes(key, bound) < 0;
    return bound.length > 0 && compareBytes(key, bound) >= 0;
  }

  #compareParts(a: Part, b: Part): number {
    const [x, y] = [this.#boundOf(a), this.#boundOf(b)];
    if (!this.#reverse) return compareBytes(x, y);
    // An open end is beyond all others.
    return x.length === 0 || y.length === 0 ? x.length - y.length : compareBytes(y, x);
  }

  #boundsOf({ keys, slots }: Part): Pick<ScanRequest, "start" | "end" | "keys"> {
    return slots === undefined ? keys : { ...slots, keys: { ...keys, slots: this.#keyspace.slots } };
  }
}

const fresh = { pages: 0, isLarge: false };

function partsOf(
  { partition, slots }: KeyspaceDescriptor,
  keys: KeyRange,
  reverse: boolean,
  boundaries: readonly Uint8Array[],
): Part[] {
  if (partition === "hash") {
    const slot = sharedSlot(keys.start, keys.end, slots);
    const all = { start: new Uint8Array(0), end: new Uint8Array(0) };
    if (slot === undefined) return split({ keys, slots: all, ...fresh }, boundaries);
    const end = slot + 1 < slots ? slotBoundary(slot + 1) : all.end;
    return [{ keys, slots: { start: slotBoundary(slot), end }, ...fresh }];
  }
  // A shard says where it ends, and so where the next one begins, but not which one is before it.
  return reverse ? split({ keys, ...fresh }, boundaries) : [{ keys, ...fresh }];
}

function split(whole: Part, boundaries: readonly Uint8Array[]): Part[] {
  const parts: Part[] = [];
  let rest = whole;
  for (const boundary of boundaries) {
    const { start, end } = rest.slots ?? rest.keys;
    const isInside =
      compareBytes(boundary, start) > 0 && (end.length === 0 || compareBytes(boundary, end) < 0);
    if (!isInside) continue;
    const [before, beyond] = cut(rest, boundary);
    parts.push(before);
    rest = beyond;
  }
  return [...parts, rest];
}

/** What lies before an encoded boundary, and what beyond it. */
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
