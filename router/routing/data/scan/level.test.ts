import { describe, expect, it } from "vitest";
import { latin1Of, noBytes, prefixEnd } from "#proto";
import { seededRandom } from "#runtime";
import { Level, type ListedItem } from "./level.ts";

const bytes = (text: string): Uint8Array => Buffer.from(text, "latin1");
const numbered = (count: number, name: (digits: string) => string): string[] =>
  Array.from({ length: count }, (_, i) => name(String(i).padStart(5, "0")));

interface Listing {
  readonly prefix?: string;
  readonly delimiter?: string;
  readonly reverse?: boolean;
  /** The most rows of one read. */
  readonly limit?: number;
  readonly valueBytes?: number;
}

/** Lists a level of these keys, as a scan would read them. A common prefix is marked with `…`. */
function list(keys: readonly string[], listing: Listing = {}) {
  const { prefix = "", delimiter = "/", reverse = false, limit = 1_000, valueBytes = 1 } = listing;
  const sorted = reverse ? keys.toSorted().reverse() : keys.toSorted();
  const stored = { revision: 1, contentType: "", value: new Uint8Array(valueBytes) };
  const level = new Level(bytes(prefix), bytes(delimiter));
  const results: ListedItem[] = [];
  const cost = { reads: 0, rows: 0 };
  let range = { start: bytes(prefix), end: prefixEnd(bytes(prefix)) ?? noBytes };
  for (;;) {
    const size = level.narrow({ limit, maxBytes: 2 ** 22 });
    const [start, end] = [latin1Of(range.start), latin1Of(range.end)];
    const left = sorted.filter((key) => key >= start && (end === "" || key < end));
    const rows = left.slice(0, Math.max(1, Math.min(size.limit, Math.floor(size.maxBytes / valueBytes))));
    const unread = rows.length < left.length ? { rest: bytes(`${rows.at(-1)}${reverse ? "" : "\0"}`) } : {};
    const items = rows.map((key) => ({ key: bytes(key), stored }));
    const read = { kind: "scanned", items, ...unread, clockMicros: 1, shards: [], nodes: [] } as const;
    const page = level.collapse(read, { range, reverse });
    cost.reads += 1;
    cost.rows += rows.length;
    results.push(...page.items);
    if (page.rest === undefined) break;
    range = reverse ? { ...range, end: page.rest } : { ...range, start: page.rest };
  }
  return { names: results.map(({ key, isPrefix }) => latin1Of(key) + (isPrefix ? "…" : "")), ...cost };
}

it("lists what a cut of every key gives, for any bytes, delimiter, direction and size of a read", () => {
  const random = seededRandom("levels");
  const below = (bound: number): number => random.below(bound);
  const word = (length: number): string => Array.from({ length }, () => "\0/0\xff"[below(4)]).join("");
  for (let round = 0; round < 500; round++) {
    const keys = [...new Set(Array.from({ length: 60 }, () => word(1 + below(5))))].sort();
    const listing = { prefix: word(below(3)), delimiter: word(1 + below(2)), limit: 1 + below(6) };
    const { prefix, delimiter } = listing;
    const cut = keys
      .filter((key) => key.startsWith(prefix))
      .map((key) => {
        const at = key.indexOf(delimiter, prefix.length);
        return at < 0 ? key : `${key.slice(0, at + delimiter.length)}…`;
      });
    const expected = [...new Set(cut)];
    expect(list(keys, listing).names).toEqual(expected);
    expect(list(keys, { ...listing, reverse: true }).names).toEqual(expected.toReversed());
  }
});

describe.each([false, true])("the cost of a level, with reverse %s", (reverse) => {
  it("is one short read for a prefix of any size, and one that finds the end", () => {
    const keys = ["a/", "b/", "c/"].flatMap((prefix) => numbered(10_000, (i) => prefix + i));
    expect(list(keys, { reverse })).toMatchObject({ reads: 3 + 1, rows: 3 * 32 });
  });

  it("is a few reads for keys without the delimiter, and for small prefixes", () => {
    expect(list(numbered(2_000, String), { reverse })).toMatchObject({ reads: 4, rows: 2_000 });
    const pairs = numbered(1_000, String).flatMap((i) => [`${i}/a`, `${i}/b`]);
    expect(list(pairs, { reverse })).toMatchObject({ reads: 5, rows: 2_000 });
  });

  it("falls again after a run of keys", () => {
    const large = ["l", "m", "n", "o"].flatMap((name) => numbered(2_000, (i) => `${name}/${i}`));
    const { names, rows } = list([...numbered(32, (i) => (reverse ? "z" : "a") + i), ...large], { reverse });
    expect([names.length, rows]).toEqual([36, 32 + 256 + 3 * 32]);
  });

  it("includes only one large value of each prefix", () => {
    const keys = ["a/", "b/"].flatMap((prefix) => numbered(100, (i) => prefix + i));
    expect(list(keys, { reverse, valueBytes: 100_000 })).toMatchObject({ rows: 2 });
  });
});
