import {
  cpSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { crc32 } from "node:zlib";
import { describe, expect, it, onTestFinished } from "vitest";
import { realClock, silentLogger } from "#runtime";
import type { Engine } from "../contract/engine.ts";
import { isDamage } from "../contract/errors.ts";
import { readDamage } from "../disk/damage-record.ts";
import { openRocks } from "../rocks/rocks.ts";
import { loadBinding } from "../rocks/rocks-binding.ts";
import { RocksDatabase } from "../rocks/rocks-database.ts";
import { batchOfPage } from "../rows/op-batch.ts";
import { PackedRows } from "../rows/packed-rows.ts";
import { copyAsCrashed } from "../testing/crash-copy.ts";
import { logRecords } from "../testing/stopped-files.ts";
import { openDataDirectory } from "./data-directory.ts";
import { closeDespiteDamage } from "./salvage.ts";

const options = { logger: silentLogger, clock: realClock() };

/** The base of a new data directory, or with `open` its whole stack. */
async function fixture(open: (dir: string, _: typeof options) => Engine | Promise<Engine> = openRocks) {
  const folder = mkdtempSync(join(tmpdir(), "kvorum-lost-"));
  const live = join(folder, "live");
  const engine = await open(live, options);
  onTestFinished(async () => {
    await engine.close();
    rmSync(folder, { recursive: true });
  });
  const put = (call: "write" | "ingest", key: string, bytes = 10): Promise<void> => {
    const page = PackedRows.of({ family: "data", rows: [Buffer.from(key), Buffer.alloc(bytes)] });
    if (call === "ingest") return promisify(engine.ingest.bind(engine))(page, { sync: false });
    return promisify(engine.write.bind(engine))(batchOfPage(page, "put"), { sync: false });
  };
  return {
    live,
    engine,
    put,
    flush: promisify(engine.maintenance.flush),
    sync: () => promisify(engine.write.bind(engine))(engine.batch(), { sync: true }),
    crash: (): string => copyAsCrashed(live, join(folder, "crashed")),
  };
}

/** The path of the last file, by name, that matches. */
function newest(folder: string, pattern: RegExp): string {
  const names = readdirSync(folder).filter((name) => pattern.test(name));
  return join(folder, names.sort().at(-1) ?? "none");
}

const rocksFile = (dir: string, pattern: RegExp): string => newest(join(dir, "rocksdb"), pattern);

/** The checksum of each file that a salvage reads. */
function rocksFiles(dir: string): Record<string, number> {
  const names = readdirSync(join(dir, "rocksdb")).filter((name) => !/^(LOG|OPTIONS)/.test(name));
  return Object.fromEntries(names.map((name) => [name, crc32(readFileSync(join(dir, "rocksdb", name)))]));
}

/** Also after the operator has deleted the record. */
async function expectDamage(dir: string, reason: string): Promise<void> {
  for (let attempt = 0; attempt < 2; attempt++) {
    await expect(openDataDirectory(dir, options)).rejects.toSatisfy(isDamage);
    expect(readDamage(dir)).toContain(reason);
    rmSync(join(dir, "damaged"));
  }
}

describe("a MANIFEST that has lost the record of a flush", () => {
  it.each([
    { lost: "writes between others", before: ["write"], hole: ["write"], after: ["write"] },
    { lost: "the first writes", before: [], hole: ["write"], after: ["write", "ingest"] },
    { lost: "the first ingests", before: ["write"], hole: ["ingest"], after: ["ingest"] },
    { lost: "the last ingests", before: ["ingest"], hole: ["ingest"], after: ["write"] },
  ] as const)("R116: is damage if it held $lost, and no file changes", async ({ before, hole, after }) => {
    const { engine, live, put, flush, crash } = await fixture();
    for (const call of before) await put(call, "before");
    await flush();
    // RocksDB compacts its first table. If it did so later, the deleted input would reveal the loss too.
    await promisify(engine.maintenance.compact)({ family: "data", start: Buffer.of() });
    const recordAt = statSync(rocksFile(live, /^MANIFEST/)).size;
    for (const call of hole) await put(call, "hole");
    await flush();
    for (const call of after) await put(call, "after");
    const dir = crash();
    // The record now seems to end beyond the file, as a torn one does.
    const manifest = readFileSync(rocksFile(dir, /^MANIFEST/));
    manifest.writeUInt8(manifest.readUInt8(recordAt + 5) ^ 64, recordAt + 5);
    writeFileSync(rocksFile(dir, /^MANIFEST/), manifest);
    const files = rocksFiles(dir);
    await expectDamage(dir, "RocksDB has lost writes");
    expect(rocksFiles(dir)).toEqual(files);
  });
});

it("R116: a MANIFEST that has lost any of the records of a recovery is damage", async () => {
  const first = await fixture();
  await first.put("write", "replayed");
  const second = await fixture((dir) => {
    cpSync(first.crash(), dir, { recursive: true });
    return openRocks(dir, options);
  });
  await second.put("write", "later");
  const records = logRecords(second.crash(), "MANIFEST");
  expect(records.length).toBeGreaterThan(10);
  for (const { offset } of records) {
    const dir = second.crash();
    truncateSync(rocksFile(dir, /^MANIFEST/), offset);
    const reopened = await (async () => openRocks(dir, options))().catch((error: unknown) => {
      expect(error).toSatisfy(isDamage);
    });
    const row = reopened?.get("data", Buffer.from("replayed"));
    await reopened?.close();
    if (reopened !== undefined) expect(row, `cut at ${offset}`).toBeDefined();
  }
});

it("R7: a lost WAL is damage, although the MANIFEST has its last sequence number", async () => {
  const { engine, live, put, flush, sync, crash } = await fixture();
  await put("write", "flushed");
  await flush();
  await put("write", "in the WAL");
  await sync();
  // A compaction of a range without unflushed rows flushes nothing.
  const range = { family: "data", start: Buffer.from("f"), end: Buffer.from("g") } as const;
  await promisify(engine.maintenance.compact)(range);
  expect(statSync(rocksFile(live, /\.log$/)).size).toBeGreaterThan(0);
  const dir = crash();
  rmSync(rocksFile(dir, /\.log$/));
  await expectDamage(dir, "recovery ended at sequence");
});

it("R116: a store is sound after an older release has written to it without links", async () => {
  const { engine, live, put, sync } = await fixture();
  await put("ingest", "linked");
  await sync();
  await engine.close();
  const db = new RocksDatabase(join(live, "rocksdb"), 2 ** 25);
  const { native } = db.columns.data;
  const transaction = new (loadBinding().Transaction)(native, { disableSnapshot: true });
  native.putSync(Buffer.from("unlinked"), Buffer.of(1), transaction.id);
  transaction.commitSync();
  writeFileSync(join(live, "sequence"), `${db.latestSequence()} ${db.latestSequence()}\n`);
  db.close();
  for (let run = 0; run < 2; run++) {
    const upgraded = await openDataDirectory(live, options);
    expect(upgraded.get("data", Buffer.from("unlinked"))).toBeDefined();
    await upgraded.close();
  }
  expect(readdirSync(join(live, "rocksdb"))).not.toContain("originals");
});

it.each([
  { file: /^CURRENT/, reason: "CURRENT is missing" },
  { file: /^MANIFEST/, reason: "is missing" },
  { file: /^OPTIONS/, reason: "OPTIONS file is missing" },
])("R116: a database without $file is damaged, and keeps its files", async ({ file, reason }) => {
  const { engine, live, put, flush } = await fixture();
  await put("write", "key");
  await flush();
  await engine.close();
  for (const name of readdirSync(join(live, "rocksdb")))
    if (file.test(name)) rmSync(join(live, "rocksdb", name));
  const files = rocksFiles(live);
  await expectDamage(live, reason);
  expect(rocksFiles(live)).toEqual(files);
});

it.each([/^MANIFEST/, /\.log$/])("R104: a record in %s with a reused log's type is damage", async (file) => {
  const { put, crash } = await fixture();
  for (const key of ["first", "second"]) await put("write", key);
  const dir = crash();
  const log = readFileSync(rocksFile(dir, file));
  const secondTypeAt = 7 + log.readUInt16LE(4) + 6;
  log.writeUInt8(log.readUInt8(secondTypeAt) ^ 4, secondTypeAt);
  writeFileSync(rocksFile(dir, file), log);
  await expectDamage(dir, "a record of an invalid type");
});

it("R104: the read that needs a missing blob file records damage", async () => {
  const { engine, live, put, flush } = await fixture();
  await put("write", "key", 5_000);
  await flush();
  await engine.close();
  rmSync(rocksFile(live, /\.blob$/));
  const reopened = await openDataDirectory(live, options);
  expect(() => reopened.get("data", Buffer.from("key"))).toThrow(expect.toSatisfy(isDamage));
  await closeDespiteDamage(reopened);
  expect(readDamage(live)).toMatch(/\.blob is missing$/);
});

describe("a journal that has lost its end", () => {
  async function crashedJournal() {
    const { live, put, sync, crash } = await fixture(openDataDirectory);
    const olderWatermark = readFileSync(join(live, "journaled"));
    await put("write", "the last key");
    await sync();
    const dir = crash();
    const path = newest(join(dir, "journal"), /^00000001/);
    return { dir, path, olderWatermark, lastAt: readFileSync(path).indexOf("the last key") };
  }

  it("R7: is damage if its last record is cut off", async () => {
    const { dir, path, lastAt } = await crashedJournal();
    truncateSync(path, lastAt);
    await expectDamage(dir, "the journal ends at");
  });

  it("R7: is damage if its only used file is empty", async () => {
    const { dir, path } = await crashedJournal();
    truncateSync(path, 0);
    await expectDamage(dir, "the journal ends at 0 in file 0");
  });

  it("R7: counts as torn if a power failure has also lost the last watermark", async () => {
    const { dir, path, lastAt, olderWatermark } = await crashedJournal();
    truncateSync(path, lastAt);
    writeFileSync(join(dir, "journaled"), olderWatermark);
    const engine = await openDataDirectory(dir, options);
    expect(engine.get("data", Buffer.from("the last key"))).toBeUndefined();
    await engine.close();
  });
});
