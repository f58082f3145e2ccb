import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, it } from "vitest";
import { realClock, silentLogger } from "#runtime";
import { missed, whenFetched } from "../contract/fetch.ts";
import { FetchingEngine } from "../fetch/fetching-engine.ts";
import { fetchLimits } from "../limits/fetch.ts";
import { nextPage } from "../testing/next-page.ts";
import { openRocks } from "./rocks.ts";
import type { RocksEngine } from "./rocks-engine.ts";

const options = { clock: realClock(), logger: silentLogger };
const keyOf = (i: number) => Buffer.of(i >> 8, i & 0xff);
/** Empty, in a table, in a blob file, and larger than a thread's buffers. */
const valueBytes = (i: number) => (i === 7 ? 3 * 2 ** 20 : ([0, 100, 1_500, 40_000][i % 4] as number));
const rows = 800;
const base64 = (fields: readonly (Uint8Array | undefined)[]) =>
  fields.map((field) => field && Buffer.from(field).toString("base64"));

let dir: string;
let base: RocksEngine;
let engine: FetchingEngine;

function open() {
  base = openRocks(dir, options);
  // The files are in the page cache, so the main thread would read them itself.
  Object.defineProperty(base.reader.budget, "mayBlock", { value: false });
  engine = new FetchingEngine(base, { ...options, reader: base.reader, limits: fetchLimits });
}

function fetched<T>(read: () => T): Promise<T> {
  expect(engine.fetches.begin().attempt(read)).toBe(missed);
  return new Promise((resolve) => whenFetched(engine.fetches, "test", read, resolve));
}

beforeAll(async () => {
  dir = mkdtempSync(join(tmpdir(), "kvorum-reader-"));
  open();
  const batch = engine.batch();
  for (let i = 0; i < rows; i++) batch.put("data", keyOf(i), randomBytes(valueBytes(i)));
  engine.write(batch, { sync: false }, () => {});
  await promisify(engine.maintenance.flush)();
});

afterAll(async () => {
  await engine.close();
  rmSync(dir, { recursive: true });
});

it("R101: threads read present and absent keys of every size", async () => {
  const keys = Array.from({ length: 120 }, (_, i) => keyOf(7 * i));
  expect(base64(await fetched(() => engine.getMany("data", keys)))).toEqual(
    base64(base.getMany("data", keys)),
  );
  expect(engine.fetches.reads.blocking).toBe(0);
});

it.each([
  { start: Buffer.of(), limit: 100 },
  { start: keyOf(790), limit: 100 },
  { start: keyOf(700), limit: 1_000, reverse: true },
  { start: keyOf(250), end: keyOf(260), limit: 3, reverse: true },
  { start: keyOf(250), end: keyOf(400), limit: 1_000, maxBytes: 100_000 },
  { start: keyOf(rows), limit: 1 },
])("R101: a thread scans like the main thread: case %#", async (scan) => {
  const range = { family: "data", ...scan } as const;
  const found = await fetched(() => engine.scan(range, scan));
  const expected = base.scan(range, scan);
  expect([base64(found.rows), found.finished]).toEqual([base64(expected.rows), expected.finished]);
  expect(engine.fetches.reads.blocking).toBe(0);
});

it("R101: a fetch ends while cursors keep every thread busy", async () => {
  let isFetched = false;
  const readUntilFetched = async () => {
    while (!isFetched) {
      const cursor = engine.cursor([{ family: "data", start: keyOf(8) }]);
      while (!isFetched && (await nextPage(cursor, 4, 2 ** 20)) !== undefined);
      cursor.close();
    }
  };
  const cursors = Array.from({ length: 32 }, readUntilFetched);
  expect(await fetched(() => engine.get("data", keyOf(3)))).toHaveLength(valueBytes(3));
  isFetched = true;
  await Promise.all(cursors);
});

it("releases the database although reads are in flight and a cursor is open", async () => {
  const everything = { family: "data", start: Buffer.of() } as const;
  engine.cursor([everything]);
  void fetched(() => engine.scan(everything, { limit: rows }));
  await new Promise(setImmediate);
  await engine.close();
  open();
  expect(await fetched(() => engine.get("data", keyOf(3)))).toHaveLength(valueBytes(3));
});
