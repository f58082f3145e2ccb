import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { crc32 } from "node:zlib";
import { afterEach, beforeEach, expect, it } from "vitest";
import { silentLogger, VirtualClock } from "#runtime";
import { CachedEngine, readsPerFit, rowCacheSize } from "../cache/cached-engine.ts";
import type { Engine } from "../contract/engine.ts";
import { StorageError } from "../contract/errors.ts";
import { measureDataDirectory } from "../disk/disk-usage.ts";
import { openRocks } from "../rocks/rocks.ts";
import { openDataDirectory } from "./data-directory.ts";

let dir: string;
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), "kvorum-data-"));
});
afterEach(() => rmSync(dir, { recursive: true }));

const options = { logger: silentLogger, clock: new VirtualClock() };

/** Writes entries 1 to `last` of a group's log, and one data row. */
async function write(engine: Engine, last: number): Promise<void> {
  const batch = engine.batch();
  for (let index = 1; index <= last; index++)
    batch.put("raft", entryKey(index), Buffer.from(`entry ${index}`));
  batch.put("data", Buffer.from("key"), Buffer.from("value"));
  await new Promise<void>((resolve, reject) => {
    engine.write(batch, { sync: true }, (error) => (error === undefined ? resolve() : reject(error)));
  });
}

function entryKey(index: number): Buffer {
  return Buffer.from([0, 0, 0, 0, 0, 0, 0, 7, 2, 0, 0, 0, 0, 0, 0, 0, index]);
}

function entries(engine: Engine): string[] {
  const { rows } = engine.scan({ family: "raft", start: Buffer.of() }, { limit: 100 });
  return rows.filter((_, at) => at % 2 === 1).map(String);
}

it("upgrades a directory without a journal: deletes reach the rows in RocksDB", async () => {
  const old = openRocks(dir, options);
  await write(old, 5);
  await old.close();

  let engine = await openDataDirectory(dir, options);
  expect(engine.get("raft", entryKey(5))?.toString()).toBe("entry 5");
  const batch = engine.batch();
  for (const index of [1, 2, 5]) batch.delete("raft", entryKey(index));
  batch.put("raft", entryKey(4), Buffer.from("another 4"));
  engine.write(batch, { sync: false }, () => {});
  for (const round of ["before", "after"]) {
    expect(entries(engine), round).toEqual(["entry 3", "another 4"]);
    expect(engine.get("raft", entryKey(5)), round).toBeUndefined();
    expect(engine.get("data", Buffer.from("key"))?.toString(), round).toBe("value");
    await engine.close();
    engine = await openDataDirectory(dir, options);
  }
  await engine.close();
});

it("does not start if its journal was deleted (R7)", async () => {
  const engine = await openDataDirectory(dir, options);
  await write(engine, 5);
  await engine.close();
  for (const name of readdirSync(join(dir, "journal"))) rmSync(join(dir, "journal", name));
  const error = await openDataDirectory(dir, options).catch((e: unknown) => e);
  expect(StorageError.is(error, "truncated_recovery")).toBe(true);
  // The failed open has released the directory's lock.
  await openRocks(dir, options).close();
});

it("removes partially created files", async () => {
  await (await openDataDirectory(dir, options)).close();
  const half = join(dir, "journal", "00000009-00000000.journal.new");
  writeFileSync(half, "");
  await (await openDataDirectory(dir, options)).close();
  expect(existsSync(half)).toBe(false);
});

it("R7: has a sequence file after its first run, although RocksDB has synced none of its rows", async () => {
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (_fields: object, message: string) => warnings.push(message) };
  for (let run = 0; run < 3; run++) {
    const engine = await openDataDirectory(dir, { ...options, logger });
    await write(engine, 5);
    await engine.close();
    expect(existsSync(join(dir, "sequence"))).toBe(true);
  }
  expect(warnings).toEqual([]);
});

it("R11: records the new format before RocksDB opens, which already writes in that format", async () => {
  writeFileSync(join(dir, "format"), "2\n");
  writeFileSync(join(dir, "rocksdb"), "");
  await expect(openDataDirectory(dir, options)).rejects.toMatchObject({ code: "open_failed" });
  expect(readFileSync(join(dir, "format"), "utf8")).toBe("4\n");
});

it.each([
  { format: "5\n", message: /has data format 5, and this build reads formats up to 4: start a newer build/ },
  { format: "2 compressed\n", message: /format names no known format/ },
  { format: "", message: /format names no known format/ },
])("R11: rejects the format $format and changes no file", async ({ format, message }) => {
  const engine = await openDataDirectory(dir, options);
  await write(engine, 5);
  await engine.close();
  expect(readFileSync(join(dir, "format"), "utf8")).toBe("4\n");
  writeFileSync(join(dir, "format"), format);
  const before = contents();

  await expect(openDataDirectory(dir, options)).rejects.toMatchObject({
    code: "unknown_format",
    message: expect.stringMatching(message),
  });
  expect(contents()).toEqual(before);
});

it.each([
  { blocked: "format", message: /format cannot be read/ },
  { blocked: "format.new", message: /format.new cannot be written/ },
  { blocked: "journal/00000000-00000000.journal", message: /the journal in .* cannot be opened/ },
])(
  "fails to open while a folder is in the place of $blocked, and not afterwards",
  async ({ blocked, message }) => {
    mkdirSync(join(dir, blocked), { recursive: true });
    await expect(openDataDirectory(dir, options)).rejects.toMatchObject({
      code: "open_failed",
      message: expect.stringMatching(message),
    });
    rmSync(join(dir, blocked), { recursive: true });
    await (await openDataDirectory(dir, options)).close();
  },
);

it("reports both caches, which are empty after closing", async () => {
  const engine = await openDataDirectory(dir, options);
  await write(engine, 1);
  await engine.close();
  const reopened = await openDataDirectory(dir, options);
  for (let read = 0; read < 3; read++) reopened.get("data", Buffer.from("key"));
  const { row, block } = reopened.caches.usage();
  expect(row).toMatchObject({ hits: 2, misses: 1 });
  expect(block?.usedBytes).toBeGreaterThan(0);
  await reopened.close();
  expect(reopened.caches.usage().block).toMatchObject({ usedBytes: 0, capacityBytes: block?.capacityBytes });
});

it("R102: the caches shrink as writes add indexes", async () => {
  const engine = await openDataDirectory(dir, options);
  const { row, block } = engine.caches.usage();
  await engine.close();
  const base = openRocks(dir, options);
  const cached = new CachedEngine(base, rowCacheSize(row.capacityBytes), base.blockCache);
  for (let round = 0; round < 2; round++) {
    // Each of these keys fills a block, and the index must hold nearly all of it.
    const batch = cached.batch();
    for (let i = 0; i < 600; i++) batch.put("data", Buffer.from(`${round}/${i}`.padStart(8000)), Buffer.of());
    cached.write(batch, { sync: false }, () => {});
    await new Promise((done) => cached.maintenance.flush(done));
  }
  expect(cached.caches.indexMemory()?.usedBytes).toBeGreaterThan(8 * 2 ** 20);
  expect(cached.caches.usage().row.capacityBytes).toBeLessThan(row.capacityBytes);
  expect(cached.caches.usage().block?.capacityBytes).toBeLessThan(block?.capacityBytes ?? 0);
  await cached.close();
});

it("R102: the caches leave 32 KiB of the budget to each replica", async () => {
  let replicas = 0;
  const memoryBytes = 2 ** 30;
  const engine = await openDataDirectory(dir, { ...options, memoryBytes, countReplicas: () => replicas });
  const { row } = engine.caches.usage();
  replicas = 10_000;
  for (let read = 0; read < readsPerFit; read++) engine.get("data", Buffer.from("key"));
  expect(engine.caches.indexMemory()?.usedBytes).toBeGreaterThanOrEqual(10_000 * 32 * 1024);
  expect(engine.caches.usage().row.capacityBytes).toBeLessThan(0.4 * row.capacityBytes);
  await engine.close();
});

it("measures a directory that has no database or journal yet", async () => {
  writeFileSync(join(dir, "ballast"), "12345");
  writeFileSync(join(dir, "format"), "4\n");
  expect(await measureDataDirectory(dir)).toEqual({
    tables: 0,
    blobs: 0,
    wal: 0,
    journal: 0,
    ballast: 5,
    other: 2,
  });
});

/** The checksum of every file, by path. */
function contents(): Record<string, number> {
  const paths = readdirSync(dir, { recursive: true, encoding: "utf8" }).map((name) => join(dir, name));
  const files = paths.filter((path) => statSync(path).isFile());
  return Object.fromEntries(files.map((path) => [path, crc32(readFileSync(path))]));
}
