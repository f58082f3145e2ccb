import { equalBytes, inRange, type KeyRange, latin1Of, noBytes, prefixEnd } from "#proto";

/** The items that have ranges under one prefix, each with those ranges. */
type Bucket<Item> = Map<Item, readonly KeyRange[]>;

/**
 * Finds the items whose ranges contain a key. Each range is filed under the longest prefix that all its keys
 * share, so a search costs one lookup for each distinct prefix length, however many ranges there are.
 */
export class RangeIndex<Item> {
  /** The buckets, by the length of the prefix, then by the prefix. */
  readonly #levels = new Map<number, Map<string, Bucket<Item>>>();

  /** @param ranges - no two may overlap, or `find` returns the item twice */
  add(item: Item, ranges: readonly KeyRange[]): void {
    for (const range of ranges) {
      const prefix = latin1Of(coveringPrefix(range));
      const level = this.#levels.getOrInsertComputed(prefix.length, () => new Map());
      const bucket = level.getOrInsertComputed(prefix, () => new Map());
      bucket.set(item, [...(bucket.get(item) ?? []), range]);
    }
  }

  /** @param ranges - those with which the item was added */
  delete(item: Item, ranges: readonly KeyRange[]): void {
    for (const range of ranges) {
      const prefix = latin1Of(coveringPrefix(range));
      const level = this.#levels.get(prefix.length);
      const bucket = level?.get(prefix);
      bucket?.delete(item);
      if (bucket?.size === 0) level?.delete(prefix);
      if (level?.size === 0) this.#levels.delete(prefix.length);
    }
  }

  /** The covering prefixes of all ranges. */
  prefixes(): Uint8Array[] {
    const texts = [...this.#levels.values()].flatMap((level) => [...level.keys()]);
    return texts.map((text) => Buffer.from(text, "latin1"));
  }

  find(key: Uint8Array): Item[] {
    const text = latin1Of(key);
    const found: Item[] = [];
    for (const [length, level] of this.#levels) {
      const bucket = level.get(text.slice(0, length));
      if (bucket === undefined) continue;
      for (const [item, ranges] of bucket)
        if (ranges.some(({ start, end }) => inRange(key, start, end))) found.push(item);
    }
    return found;
  }
}

/** The keys that begin with the covering prefix of `range`. */
export function coveringRange(range: KeyRange): KeyRange {
  const start = coveringPrefix(range);
  return { start, end: prefixEnd(start) ?? noBytes };
}

/** The longest prefix that all keys of a range share. */
export function coveringPrefix({ start, end }: KeyRange): Uint8Array {
  let length = 0;
  while (length < start.length && start[length] === end[length]) length += 1;
  // The end is exclusive: all keys from "ab" up to "ac" begin with "ab", although "ac" does not.
  const longer = start.subarray(0, length + 1);
  return equalBytes(prefixEnd(longer) ?? noBytes, end) ? longer : start.subarray(0, length);
}
