import * as fc from "fast-check";
import { expect, it } from "vitest";
import {
  compareBytes,
  dataKey,
  decodeKey,
  encodeKey,
  encodeValueRow,
  hexOf,
  inRange,
  noBytes,
  type ScanRequest,
  type ShardDescriptor,
  slotBoundary,
} from "#proto";
import type { Engine } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import { testDescriptor, writeRows } from "../testing/replica-fixture.ts";
import { readPage } from "./scan.ts";

const whole: ShardDescriptor = { ...testDescriptor, start: noBytes, end: noBytes };
const plain: ScanRequest = {
  shard: 7,
  version: 3,
  keyspace: 1,
  consistency: "linearizable",
  minRevision: 0,
  timeoutMs: 1,
  start: noBytes,
  end: noBytes,
  reverse: false,
  limit: 10,
  maxBytes: 100_000,
  strict: false,
  keysOnly: false,
};

function engineWith(keys: Iterable<Uint8Array>, valueBytes: (key: Uint8Array) => number): Engine {
  const engine = openMemory(new MemoryDisk());
  const batch = engine.batch();
  const row = (key: Uint8Array): Uint8Array =>
    encodeValueRow({ revision: 1, contentType: "x/y", value: Buffer.alloc(valueBytes(key)) });
  for (const key of keys) batch.put("data", dataKey(1, key), row(key));
  // Rows of other keyspaces, on both sides.
  for (const other of [0, 2]) batch.put("data", dataKey(other, Uint8Array.of(1)), row(noBytes));
  engine.write(batch, { sync: false }, () => {});
  return engine;
}

/** Reads all pages as a router does. Parts that a page skipped come last. */
function pages(engine: Engine, request: ScanRequest, shard: ShardDescriptor, most = 10_000): Uint8Array[][] {
  const found: Uint8Array[][] = [];
  const open = [request];
  for (let next = open.pop(); next !== undefined; next = open.pop()) {
    if (found.length > most) throw new Error("it does not come to an end");
    const { rows, rest, upTo } = readPage(engine, next, shard);
    found.push(rows.filter((_, i) => i % 2 === 0));
    if (upTo !== undefined && compareBytes(upTo, shard.end) !== 0) open.push({ ...next, start: upTo });
    if (rest === undefined) continue;
    const bound = next.reverse ? { end: rest } : { start: rest };
    const end = upTo ?? next.end;
    open.push(
      next.keys === undefined
        ? { ...next, end, ...bound }
        : { ...next, end, keys: { ...next.keys, ...bound } },
    );
  }
  return found;
}

const key = fc.uint8Array({ minLength: 1, maxLength: 3 });
const keys = fc.uniqueArray(key, { maxLength: 60, selector: (k) => Buffer.from(k).toString("hex") });
const bounds = fc.record({
  start: fc.oneof(fc.constant(noBytes), key),
  end: fc.oneof(fc.constant(noBytes), key),
});
const how = fc.record({
  reverse: fc.boolean(),
  limit: fc.integer({ min: 1, max: 20 }),
  maxBytes: fc.integer({ min: 1, max: 600 }),
  keysOnly: fc.boolean(),
});

it("pages by encoded key cover the range in order, at any page size", async () => {
  await fc.assert(
    fc.property(keys, bounds, how, bounds, (present, { start, end }, options, shard) => {
      const engine = engineWith(present, (k) => (k[0] ?? 0) % 90);
      const inShard = inRange(start, shard.start, shard.end);
      fc.pre(inShard);
      const found = pages(engine, { ...plain, ...options, start, end }, { ...whole, ...shard });
      const want = present.filter((k) => inRange(k, start, end) && inRange(k, shard.start, shard.end));
      want.sort(compareBytes);
      expect(found.flat().map(plainly)).toEqual((options.reverse ? want.reverse() : want).map(plainly));
      for (const page of found) expect(page.length).toBeLessThanOrEqual(options.limit);
    }),
  );
});

it("pages by user key merge any number of slots", async () => {
  const part = fc.tuple(fc.nat(), fc.nat());
  await fc.assert(
    fc.property(
      keys,
      bounds,
      how,
      fc.integer({ min: 0, max: 16 }),
      part,
      (present, within, options, power, [a, b]) => {
        const slots = 2 ** power;
        const encoded = present.map((k) => encodeKey(k, "hash", slots));
        const engine = engineWith(encoded, (k) => (k[2] ?? 0) % 90);
        const [first, last] = [a % slots, b % slots].sort((x, y) => x - y) as [number, number];
        const start = first === 0 ? noBytes : slotBoundary(first);
        const end = last + 1 === slots ? noBytes : slotBoundary(last + 1);
        const found = pages(engine, { ...plain, ...options, start, end, keys: { ...within, slots } }, whole);
        const want = encoded.filter((k) => inRange(k, start, end)).map((k) => decodeKey(k, "hash"));
        const chosen = want.filter((k) => inRange(k, within.start, within.end)).sort(compareBytes);
        expect(found.flat().map((k) => plainly(decodeKey(k, "hash")))).toEqual(
          (options.reverse ? chosen.reverse() : chosen).map(plainly),
        );
      },
    ),
  );
});

it("a page reports the shard's end if the request goes beyond it", () => {
  const engine = engineWith([Buffer.from("a"), Buffer.from("m"), Buffer.from("z")], () => 1);
  const shard = { ...whole, end: Buffer.from("m") };
  const { rows, rest, upTo } = readPage(engine, plain, shard);
  expect([rows.length / 2, rest, upTo && plainly(upTo)]).toEqual([1, undefined, "6d"]);
  expect(readPage(engine, { ...plain, end: Buffer.from("c") }, shard).upTo).toBeUndefined();
});

it("an oversized first row is returned, or only named if the limit is strict", () => {
  const engine = engineWith([Buffer.from("a"), Buffer.from("b")], () => 1_000);
  const small = { ...plain, maxBytes: 10 };
  expect(readPage(engine, small, whole).rows).toHaveLength(2);
  const named = readPage(engine, { ...small, strict: true }, whole);
  expect([named.rows, named.rest && plainly(named.rest)]).toEqual([[], "61"]);
  const last = readPage(engine, { ...small, strict: true, reverse: true }, whole);
  expect([last.rows, last.rest && plainly(last.rest)]).toEqual([[], "6200"]);
});

it("a page reads a bounded number of slots, and reports how far it got (R13)", () => {
  const slots = 65_536;
  const present = Array.from({ length: 3_000 }, (_, i) => encodeKey(Buffer.from(`k${i}`), "hash", slots));
  const engine = engineWith(present, () => 1);
  let scans = 0;
  const counting = Object.assign(Object.create(engine) as Engine, {
    scan: (...scan: Parameters<Engine["scan"]>) => {
      scans += 1;
      return engine.scan(...scan);
    },
  });
  const { rows, upTo } = readPage(
    counting,
    { ...plain, keys: { start: noBytes, end: noBytes, slots } },
    whole,
  );
  expect(upTo).toBeDefined();
  expect(rows.length).toBeGreaterThan(0);
  expect(scans).toBeLessThan(300);
});

it("R13: a page reads few of the large values that lie outside its range", () => {
  const slots = 64;
  const inSlots = (key: string, length: number): Uint8Array[] =>
    Array.from({ length }, (_, i) => Buffer.concat([slotBoundary(slots - 1 - i), Buffer.from(key)]));
  const [wanted, others] = [inSlots("user", 1), inSlots("blob", 32)];
  const engine = engineWith([...wanted, ...others], (key) => (others.includes(key) ? 2 ** 18 : 1));
  let bytes = 0;
  const counting = Object.assign(Object.create(engine) as Engine, {
    scan: (...scan: Parameters<Engine["scan"]>) => {
      const found = engine.scan(...scan);
      for (const { length } of found.rows) bytes += length;
      return found;
    },
  });
  const keys = { start: Buffer.from("u"), end: Buffer.from("v"), slots };
  expect(pages(counting, { ...plain, keys }, whole).map((page) => page.map(plainly))).toEqual([
    wanted.map(plainly),
  ]);
  expect(bytes).toBeLessThan(2 * 2 ** 20);
});

const plainly = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");

it.each([
  { slots: 16, limit: 14, valueBytes: 1, rows: 14, readPerSent: 3.5 },
  { slots: 16, limit: 87, valueBytes: 1, rows: 87, readPerSent: 1.8 },
  { slots: 256, limit: 100, valueBytes: 1, rows: 100, readPerSent: 6 },
  { slots: 16, limit: 700, valueBytes: 1, rows: 700, readPerSent: 1.3 },
  { slots: 16, limit: 87, valueBytes: 16_000, rows: 6, readPerSent: 4 },
])("R90: a page of $rows rows from $slots slots is full, and reads little more", (page) => {
  const { slots, limit, valueBytes } = page;
  const count = valueBytes === 1 ? 10_000 : 300;
  const present = Array.from({ length: count }, (_, i) => encodeKey(Buffer.from(`k${i}`), "hash", slots));
  const engine = engineWith(present, () => valueBytes);
  let read = 0;
  const counting = Object.assign(Object.create(engine) as Engine, {
    scan: (...scan: Parameters<Engine["scan"]>) => {
      const found = engine.scan(...scan);
      read += found.rows.length / 2;
      return found;
    },
  });
  const pages = 20;
  for (let i = 0; i < pages; i++) {
    const keys = { start: Buffer.from(`k${10 + i}`), end: noBytes, slots };
    expect(readPage(counting, { ...plain, limit, keys }, whole).rows.length / 2).toBe(page.rows);
  }
  expect(read / (pages * page.rows)).toBeLessThan(page.readPerSent);
});

it.each([false, true])(
  "R26: a page skips hundreds of hidden rows of a hash keyspace at once (reverse: %s)",
  (reverse) => {
    const engine = openMemory(new MemoryDisk());
    const batch = engine.batch();
    for (let i = 100; i < 1_000; i++) {
      const stored = { revision: 1, contentType: "", value: noBytes, expiresMs: i % 450 === 0 ? 6 : 5 };
      batch.put("data", dataKey(1, encodeKey(Buffer.from(`k${i}`), "hash", 16)), encodeValueRow(stored));
    }
    engine.write(batch, { sync: false }, () => {});
    const keys = { start: noBytes, end: Buffer.from("k899"), slots: 16 };
    const { rows } = readPage(engine, { ...plain, reverse, limit: 1, keys }, whole, 5);
    expect(Buffer.from(decodeKey(rows[0]!, "hash")).toString()).toBe("k450");
  },
);

it("reads the last slot of the last keyspace, which no row follows", () => {
  const engine = openMemory(new MemoryDisk());
  const [keyspace, start] = [2 ** 32 - 1, slotBoundary(0xffff)];
  const key = Buffer.concat([start, Buffer.from("k")]);
  const row = encodeValueRow({ revision: 1, contentType: "", value: noBytes });
  writeRows(engine, (tx) => tx.put("data", dataKey(keyspace, key), row));
  const request = { ...plain, keyspace, start, keys: { start: noBytes, end: noBytes, slots: 65_536 } };
  expect(readPage(engine, request, { ...whole, keyspace }).rows.map(hexOf)).toEqual([key, row].map(hexOf));
});
