import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import {
  compareBytes,
  decodeKey,
  encodeKey,
  inRange,
  type KeyspaceDescriptor,
  keyAfter,
  noBytes,
  type ScanPage,
  slotBoundary,
} from "#proto";
import type { ScannedItem } from "../../core/outcome.ts";
import type { KeyRange } from "../../core/routes/route-map.ts";
import { type PageParams, type PageSize, ScanMerge } from "./scan-merge.ts";

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");

/** Model shards over a sorted array. They split and merge at any time, and return pages of any length. */
class Shards {
  boundaries: readonly Uint8Array[];
  readonly #keys: readonly Uint8Array[];
  readonly #isHashed: boolean;
  /** Draws how much shorter than requested a page is. */
  readonly #draw: () => number;

  constructor(
    keys: readonly Uint8Array[],
    { partition }: KeyspaceDescriptor,
    boundaries: readonly Uint8Array[],
    draw: () => number,
  ) {
    this.#keys = keys;
    this.#isHashed = partition === "hash";
    this.boundaries = boundaries;
    this.#draw = draw;
  }

  endOf(key: Uint8Array): Uint8Array | undefined {
    return this.boundaries.find((boundary) => compareBytes(boundary, key) > 0);
  }

  page({ start, end, keys, limit, maxBytes, strict }: PageParams, reverse: boolean): ScanPage {
    const next = this.endOf(start);
    const upTo = next !== undefined && inRange(next, start, end) ? next : undefined;
    const sorted = (key: Uint8Array): Uint8Array => (this.#isHashed ? decodeKey(key, "hash") : key);
    const found = this.#keys
      .filter((key) => inRange(key, start, upTo ?? end))
      .filter((key) => keys === undefined || inRange(sorted(key), keys.start, keys.end))
      .sort((a, b) => compareBytes(sorted(a), sorted(b)) * (reverse ? -1 : 1));
    const size = (key: Uint8Array): number => valueFor(sorted(key)).length;
    const isHeld = strict && found[0] !== undefined && size(found[0]) > maxBytes;
    const count = isHeld ? 0 : Math.max(1, limit - this.#draw());
    const rows = found
      .slice(0, count)
      .map((key) => ({ key, stored: { revision: 1, contentType: "", value: valueFor(sorted(key)) } }));
    const left = found[count];
    const bound = left && sorted(left);
    const rest = bound && { rest: reverse ? keyAfter(bound) : bound };
    return { kind: "page", rows, ...rest, ...(upTo && { upTo }) };
  }
}

/** Some keys have large values. */
const valueFor = (key: Uint8Array): Uint8Array => Buffer.alloc((key[0] ?? 0) % 7 === 0 ? 40_000 : 10);

interface KeyIterator {
  readonly shards: Shards;
  readonly keyspace: KeyspaceDescriptor;
  readonly range: KeyRange;
  readonly reverse: boolean;
  readonly size: PageSize;
  /** Shards split and merge before each round. */
  readonly change: () => void;
}

/** Reads page after page as callers do, with a new merge that starts where the last page ended. */
function walk({ shards, keyspace, range, reverse, size, change }: KeyIterator): ScannedItem[][] {
  const pages: ScannedItem[][] = [];
  let { start, end } = range;
  for (;;) {
    const merge = new ScanMerge(keyspace, { start, end }, reverse, shards.boundaries, (key) =>
      shards.endOf(key),
    );
    let page = merge.page(size);
    for (let rounds = 0; !page.isFull; page = merge.page(size)) {
      rounds += 1;
      if (rounds > 1_000) throw new Error("it does not come to an end");
      change();
      const wanted = [...merge.nextRequests(size)];
      expect(wanted.length).toBeGreaterThan(0);
      merge.take(new Map(wanted.map(([part, params]) => [part, shards.page(params, reverse)])));
    }
    pages.push([...page.items]);
    if (page.rest === undefined) return pages;
    if (reverse) end = page.rest;
    else start = page.rest;
  }
}

const key = fc.oneof(
  fc.uint8Array({ minLength: 1, maxLength: 3 }),
  fc
    .constantFrom("{a}", "{a}1", "{a}2", "{b}", "{}", "{", "{a")
    .map((text) => new Uint8Array(Buffer.from(text))),
);
const bound = fc.oneof(fc.constant(noBytes), key);
const slots = 16;

describe("merged pages contain each key of the range once, in order", () => {
  it.each<KeyspaceDescriptor["partition"]>(["hash", "range"])("in a %s keyspace", async (partition) => {
    const keyspace: KeyspaceDescriptor = { id: 1, name: "k", partition, slots, replicas: 3 };
    const boundary = partition === "hash" ? fc.integer({ min: 1, max: slots - 1 }).map(slotBoundary) : key;
    const boundaries = fc
      .uniqueArray(boundary, { maxLength: 12, selector: hex })
      .map((list) => [noBytes, ...list.sort(compareBytes)]);
    await fc.assert(
      fc.property(
        fc.uniqueArray(key, { maxLength: 60, selector: hex }),
        fc.array(boundaries, { minLength: 1, maxLength: 4 }),
        fc.record({ start: bound, end: bound }),
        fc.boolean(),
        fc.record({
          limit: fc.oneof(fc.integer({ min: 1, max: 70 }), fc.integer({ min: 101, max: 400 })),
          maxBytes: fc.constantFrom(100, 1_000, 100_000),
        }),
        fc.array(fc.nat({ max: 10 }), { minLength: 1 }),
        (present, layouts, range, reverse, size, draws) => {
          let turn = 0;
          const encoded = present.map((k) => encodeKey(k, partition, slots));
          const draw = (): number => draws[turn++ % draws.length] ?? 0;
          const shards = new Shards(encoded, keyspace, layouts[0] ?? [], draw);
          const change = (): void => {
            shards.boundaries = layouts[draw() % layouts.length] ?? [];
          };
          const pages = walk({ shards, keyspace, range, reverse, size, change });
          const want = present.filter((k) => inRange(k, range.start, range.end)).sort(compareBytes);
          expect(pages.flat().map((item) => hex(item.key))).toEqual(
            (reverse ? want.reverse() : want).map(hex),
          );
          for (const [i, page] of pages.entries()) {
            expect(page.length).toBeLessThanOrEqual(size.limit);
            // If a page says that there is more, there is.
            if (i > 0) expect(page.length).toBeGreaterThan(0);
            const bytes = page.reduce((sum, { stored }) => sum + stored.value.length, 0);
            if (page.length > 1) expect(bytes).toBeLessThanOrEqual(size.maxBytes);
          }
        },
      ),
      { numRuns: 500 },
    );
  });
});

describe("requests to shards", () => {
  const keyspace: KeyspaceDescriptor = { id: 1, name: "k", partition: "hash", slots: 256, replicas: 3 };
  const boundaries = [noBytes, ...[64, 128, 192].map(slotBoundary)];
  const size = { limit: 100, maxBytes: 2 ** 22 };
  const unknown = (): undefined => undefined;
  const whole = { start: noBytes, end: noBytes };

  it("go to all at once if each holds some of the keys", () => {
    const requests = [
      ...new ScanMerge(keyspace, whole, false, boundaries, unknown).nextRequests(size).values(),
    ];
    expect(requests.map(({ limit }) => limit)).toEqual([41, 41, 41, 41]);
    expect(requests.map(({ strict }) => strict)).toEqual([false, true, true, true]);
  });

  it("go to a single one for keys that share a {tag}", () => {
    const range = { start: Buffer.from("{user7}:"), end: Buffer.from("{user7};") };
    const requests = [
      ...new ScanMerge(keyspace, range, false, boundaries, unknown).nextRequests(size).values(),
    ];
    expect(requests).toHaveLength(1);
    expect(requests[0]?.start).toEqual(encodeKey(range.start, "hash", 256).subarray(0, 2));
  });

  it("go to one at a time if their ranges are consecutive", () => {
    const ranged = { ...keyspace, partition: "range" } as const;
    for (const reverse of [false, true]) {
      const merge = new ScanMerge(ranged, whole, reverse, [noBytes, Buffer.from("m")], unknown);
      const requests = [...merge.nextRequests(size).values()];
      expect(requests).toMatchObject([{ limit: 101, start: reverse ? Buffer.from("m") : noBytes }]);
    }
  });
});

describe.each([false, true])("a scan of range shards with few keys (reverse: %s)", (reverse) => {
  const keyspace: KeyspaceDescriptor = { id: 1, name: "k", partition: "range", slots: 0, replicas: 3 };

  /** Reads one page of shards with these numbers of keys. @returns the rows that each round requests */
  function roundsOf(counts: number[], limit: number): number[][] {
    const sizes = reverse ? counts.toReversed() : counts;
    const keys = sizes.flatMap((n, i) =>
      Array.from({ length: n }, (_, k) => Uint8Array.of(7 * i + 1, k >> 8, k)),
    );
    const boundaries = sizes.slice(1).map((_, i) => Uint8Array.of(7 * (i + 1)));
    const shards = new Shards(keys, keyspace, boundaries, () => 0);
    const whole = { start: noBytes, end: noBytes };
    const merge = new ScanMerge(keyspace, whole, reverse, boundaries, (key) => shards.endOf(key));
    const size = { limit, maxBytes: 2 ** 22 };
    const rounds: number[][] = [];
    while (!merge.page(size).isFull) {
      const requests = [...merge.nextRequests(size)];
      rounds.push(requests.map(([, params]) => params.limit));
      merge.take(new Map(requests.map(([part, params]) => [part, shards.page(params, reverse)])));
    }
    const wanted = (reverse ? keys.toReversed() : keys).slice(0, limit);
    expect(merge.page(size).items.map((item) => hex(item.key))).toEqual(wanted.map(hex));
    return rounds;
  }

  it("R41: reads the shards after the first together, within the room of one page", () => {
    expect(roundsOf(Array(6).fill(20), 1_000)).toEqual([[1_001], [981, 245, 245, 245, 245]]);
  });

  it("reads a shard again from its start if it exceeds its share", () => {
    expect(roundsOf([20, 20, 2_000, 20], 1_000)).toEqual([
      [1_001],
      [981, 490, 490],
      expect.arrayContaining([961]),
    ]);
  });

  it("reads no shard beyond a short page, or beyond one that the first shard fills", () => {
    expect(roundsOf([1, 500, 500, 500], 100)).toEqual([[101], [100]]);
    expect(roundsOf([2_000, 20, 20], 1_000)).toEqual([[1_001]]);
  });
});

describe.each([false, true])("a scan of 200 range shards (reverse: %s)", (reverse) => {
  const keyspace: KeyspaceDescriptor = { id: 1, name: "k", partition: "range", slots: 0, replicas: 3 };
  const numbers = Array.from({ length: 200 }, (_, i) => i);
  const size = { limit: 1, maxBytes: 2 ** 22 };

  /** Finds the first key behind this many empty shards, and returns the number of requests in each round. */
  function roundsPast(empty: number): number[] {
    const filled = (reverse ? numbers.toReversed() : numbers).slice(empty);
    const keys = filled.flatMap((i) => [Uint8Array.of(i, 1), Uint8Array.of(i, 2)]);
    const boundaries = numbers.slice(1).map((i) => Uint8Array.of(i));
    const shards = new Shards(keys, keyspace, boundaries, () => 0);
    const whole = { start: noBytes, end: noBytes };
    const merge = new ScanMerge(keyspace, whole, reverse, boundaries, (key) => shards.endOf(key));
    const rounds: number[] = [];
    while (!merge.page(size).isFull) {
      const requests = [...merge.nextRequests(size)];
      rounds.push(requests.length);
      merge.take(new Map(requests.map(([part, params]) => [part, shards.page(params, reverse)])));
    }
    expect(merge.page(size).items.map((item) => item.key[0])).toEqual([filled[0]]);
    return rounds;
  }

  it("passes empty shards in parallel", () => {
    expect(roundsPast(184)).toEqual([1, 1, 8, 40, 64, 64, 22, 1]);
  });

  it("reads no shard beyond its page if at most one is empty", () => {
    expect([roundsPast(0), roundsPast(1)]).toEqual([[1], [1, 1]]);
  });
});
