import * as fc from "fast-check";
import { expect, it } from "vitest";
import {
  dataKey,
  decodeKey,
  encodeKey,
  encodeValueRow,
  inRange,
  noBytes,
  type ScanRequest,
  slotBoundary,
  slotOf,
} from "#proto";
import { EngineWrapper, type Family, keyText, type Range, type Rows, type ScanOptions } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import { testDescriptor } from "../testing/replica-fixture.ts";
import { KeyOrder } from "./key-order.ts";
import { KnownKeys } from "./known-keys.ts";
import { readKeyOrder, readPage } from "./scan.ts";

const slots = 16;

class CountingEngine extends EngineWrapper {
  seeks = 0;
  rows = 0;

  override get(family: Family, key: Uint8Array): Uint8Array | undefined {
    this.rows += 1;
    return super.get(family, key);
  }

  override scan(range: Range, options: ScanOptions): Rows {
    const page = super.scan(range, options);
    this.seeks += 1;
    this.rows += page.rows.length / 2;
    return page;
  }
}

interface Scan extends Pick<ScanRequest, "start" | "end" | "limit"> {
  readonly reverse?: boolean;
  readonly maxBytes?: number;
  /** The shard's first slot. */
  readonly firstSlot?: number;
}

class Fixture {
  readonly counts = new CountingEngine(openMemory(new MemoryDisk()));
  readonly order: KeyOrder;

  constructor(bytesMax?: number) {
    this.order = new KeyOrder(bytesMax);
  }

  write(keys: readonly Uint8Array[], exists = true, value?: Uint8Array): void {
    const batch = this.counts.batch();
    for (const key of keys) {
      const row = dataKey(1, encodeKey(key, "hash", slots));
      if (exists)
        batch.put("data", row, encodeValueRow({ revision: 1, contentType: "", value: value ?? key }));
      else batch.delete("data", row);
    }
    this.order.noteWrite(batch);
    this.counts.write(batch, { sync: false }, () => {});
  }

  readAhead(stepsMax = Number.POSITIVE_INFINITY): void {
    for (let steps = 0; steps < stepsMax && this.order.isReadingAhead; steps++)
      this.order.readAhead((owned, from) => readKeyOrder(this.counts, owned, from));
  }

  page({ start, end, limit, reverse = false, maxBytes = 100_000, firstSlot = 0 }: Scan): {
    keys: string[];
    rest: Uint8Array | undefined;
  } {
    const bounds = { start: firstSlot === 0 ? noBytes : slotBoundary(firstSlot), end: noBytes };
    const request: ScanRequest = {
      shard: 7,
      version: 3,
      keyspace: 1,
      consistency: "linearizable",
      minRevision: 0,
      timeoutMs: 1,
      ...bounds,
      keys: { start, end, slots },
      reverse,
      limit,
      maxBytes,
      strict: false,
      keysOnly: false,
    };
    const { rows, rest } = readPage(this.counts, request, { ...testDescriptor, ...bounds }, 0, this.order);
    return { keys: rows.filter((_, i) => i % 2 === 0).map((key) => keyText(decodeKey(key, "hash"))), rest };
  }
}

const numbered = (at: number): Buffer => Buffer.from(`k${String(at).padStart(5, "0")}`);
const manyKeys = Array.from({ length: 5_000 }, (_, at) => numbered(at));

it("reads little more than the rows of short pages, and hardly seeks, once their order is known", () => {
  const fixture = new Fixture();
  const { counts } = fixture;
  fixture.write(manyKeys);
  const scanAll = (): void => {
    for (let at = 0; at < 4_990; at += 10) {
      const { keys } = fixture.page({ start: numbered(at), end: noBytes, limit: 8 });
      // A page that misses the cache may be short.
      expect(keys).toEqual(manyKeys.slice(at, at + Math.max(1, keys.length)).map(keyText));
      fixture.readAhead();
    }
  };
  scanAll();
  scanAll();
  expect(counts.seeks).toBeLessThan(40 * slots);
  fixture.write(manyKeys.slice(0, 1_000));
  counts.seeks = counts.rows = 0;
  scanAll();
  // Without the cache, each of the 499 pages seeks in every slot.
  expect(counts.seeks).toBe(0);
  expect(counts.rows).toBeLessThan(499 * 12);
});

it("reads little more than without the cache for the first scans of a cold shard", () => {
  const fixture = new Fixture();
  fixture.write(manyKeys);
  for (const at of [4_000, 3_000, 2_000]) fixture.page({ start: numbered(at), end: noBytes, limit: 8 });
  expect(fixture.counts.rows).toBeLessThanOrEqual(3 * 4 * slots);
});

it("stays within its memory, and stops reading ahead when the keys do not fit", () => {
  const fixture = new Fixture(20_000);
  fixture.write(manyKeys);
  for (let at = 0; at < 200; at++) {
    fixture.page({ start: numbered((at * 1_237) % 4_900), end: noBytes, limit: 8 });
    fixture.readAhead();
    expect(fixture.order.bytes).toBeLessThanOrEqual(20_000);
  }
  expect(fixture.counts.rows / 200).toBeLessThan(5 * slots);
});

it("reads nothing ahead for a single page, for long pages, or among large values", () => {
  const fixture = new Fixture();
  fixture.write(manyKeys.slice(0, 1_000), true, Buffer.alloc(20_000));
  for (const at of [0, 100, 200])
    fixture.page({ start: numbered(at), end: noBytes, limit: 1_000, maxBytes: 2 ** 20 });
  fixture.page({ start: numbered(300), end: numbered(302), limit: 1_000 });
  expect(fixture.order.isReadingAhead).toBe(false);
  fixture.page({ start: numbered(400), end: numbered(402), limit: 1_000 });
  expect(fixture.order.isReadingAhead).toBe(true);
  fixture.readAhead(1);
  fixture.page({ start: numbered(900), end: numbered(902), limit: 1_000 });
  expect(fixture.order.isReadingAhead).toBe(false);
});

it("forgets a shard that is written but no longer scanned", () => {
  const fixture = new Fixture();
  fixture.page({ start: noBytes, end: noBytes, limit: 8 });
  expect(fixture.order.bytes).toBeGreaterThan(0);
  for (let round = 0; round < 3; round++) fixture.write(manyKeys);
  expect(fixture.order.bytes).toBe(0);
});

it("returns exactly the stored keys, across writes, deletes, evictions and changes of the shard's slots", async () => {
  const byte = fc.constantFrom(0, 1, 2, 97, 98, 128, 254, 255);
  const key = fc.array(byte, { minLength: 1, maxLength: 4 }).map((bytes) => Buffer.from(bytes));
  const bound = fc.oneof(fc.constant(noBytes), key);
  const step = fc.record({
    keys: fc.array(key, { maxLength: 40, size: "max" }),
    exists: fc.boolean(),
    scan: fc.record({
      start: bound,
      end: bound,
      reverse: fc.boolean(),
      limit: fc.integer({ min: 1, max: 12 }),
      maxBytes: fc.integer({ min: 1, max: 300 }),
      firstSlot: fc.constantFrom(0, 0, 0, 0, 0, 0, 12),
    }),
  });
  const initial = fc.array(key, { minLength: 600, maxLength: 600 });
  const steps = fc.array(step, { maxLength: 20, size: "max" });
  await fc.assert(
    fc.property(fc.constantFrom(8_000, 2 ** 20), initial, steps, (bytesMax, first, all) => {
      const fixture = new Fixture(bytesMax);
      const stored = new Map(first.map((k) => [keyText(k), k]));
      fixture.write(first);
      for (const { keys, exists, scan } of all) {
        fixture.readAhead(scan.limit % 3);
        fixture.write(keys, exists);
        for (const k of keys) exists ? stored.set(keyText(k), k) : stored.delete(keyText(k));
        // The second page is served from what the first has read.
        for (const page of [fixture.page(scan), fixture.page(scan)]) {
          const start = scan.reverse ? (page.rest ?? scan.start) : scan.start;
          const end = scan.reverse ? scan.end : (page.rest ?? scan.end);
          const covered = [...stored].filter(
            ([, k]) => inRange(k, start, end) && slotOf(k, slots) >= scan.firstSlot,
          );
          const want = covered.map(([text]) => text).sort();
          expect(page.keys).toEqual(scan.reverse ? want.toReversed() : want);
          if (page.rest !== undefined) expect(page.keys.length).toBeGreaterThan(0);
        }
      }
    }),
    { numRuns: 60 },
  );
});

it("ignores the row of a range keyspace's key that is shorter than a slot", () => {
  const fixture = new Fixture();
  fixture.page({ start: noBytes, end: noBytes, limit: 8 });
  const { bytes } = fixture.order;
  const batch = fixture.counts.batch();
  batch.put("data", dataKey(2, Uint8Array.of(1)), noBytes);
  fixture.order.noteWrite(batch);
  expect(fixture.order.bytes).toBe(bytes);
});

it("forgets an interval that has grown too long for cheap insertions", () => {
  const known = new KnownKeys();
  const keys = Array.from({ length: 16_384 }, (_, at) => keyText(numbered(at)));
  known.learn({ from: "", to: "z", keys });
  expect(known.first("", "z", 1, false)?.keys).toEqual(["k00000"]);
  known.change("l", true);
  expect([known.first("", "z", 1, false), known.bytes]).toEqual([undefined, 0]);
});
