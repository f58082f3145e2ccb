// @module-tag slow
import { randomBytes } from "node:crypto";
import { mkdtempSync, readdirSync, readFileSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished, vi } from "vitest";
import { realClock, silentLogger } from "#runtime";
import type { Engine } from "../contract/engine.ts";
import { isDamage, StorageError } from "../contract/errors.ts";
import { readDamage, recordDamage } from "../disk/damage-record.ts";
import { writeLogKey } from "../journal/log-rows.ts";
import { lockDirectory } from "../rocks/directory-lock.ts";
import { flipBit } from "../testing/flip-bit.ts";
import { openDataDirectory, resetDataDirectory } from "./data-directory.ts";
import { closeDespiteDamage, withDamagedStore } from "./salvage.ts";

const options = { logger: silentLogger, clock: realClock() };
const all = { family: "data", start: Buffer.from("k"), end: Buffer.from("l") } as const;
const keys = Array.from({ length: 600 }, (_, at) => Buffer.from(`k${1000 + at}`));
const valueBytes = { ".sst": 200, ".blob": 3_000 };

async function put(engine: Engine, some: readonly Uint8Array[], bytes: number): Promise<void> {
  const batch = engine.batch();
  for (const key of some) batch.put("data", key, randomBytes(bytes));
  await new Promise((resolve) => engine.write(batch, { sync: true }, resolve));
}

const flush = (engine: Engine) => new Promise((resolve) => engine.maintenance.flush(resolve));

/** The row `k9` is only in the journal. */
async function filledDirectory(bytes = 200): Promise<string> {
  const dir = mkdtempSync(join(tmpdir(), "kvorum-damage-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const engine = await openDataDirectory(dir, options);
  await put(engine, keys, bytes);
  await flush(engine);
  // A pending compaction would find the damage first.
  await new Promise((resolve) => engine.maintenance.compact(all, resolve));
  await put(engine, [Buffer.from("k9")], 1);
  await engine.close();
  return dir;
}

async function expectReset(dir: string): Promise<void> {
  await expect(openDataDirectory(dir, options)).rejects.toMatchObject({ code: "damaged" });
  await resetDataDirectory(dir, options, (batch) => batch.put("data", Buffer.from("k"), Buffer.from("new")));
  const engine = await openDataDirectory(dir, options);
  const { rows } = engine.scan(all, { limit: 10 });
  await engine.close();
  expect(rows.map((row) => `${Buffer.from(row)}`)).toEqual(["k", "new"]);
}

/** @returns the cursor's last result */
async function readToEnd(engine: Engine): Promise<unknown> {
  const cursor = engine.cursor([all]);
  let page: unknown;
  while (page !== "end" && !(page instanceof Error))
    page = await new Promise((done) => cursor.next(100, 2 ** 20, done));
  cursor.close();
  return page;
}

const finders: Record<string, (engine: Engine, dir: string) => unknown> = {
  get: (engine) => expect(() => engine.getMany("data", keys)).toThrow(StorageError),
  scan: (engine) => expect(() => engine.scan(all, { limit: 1_000, reverse: true })).toThrow(StorageError),
  cursor: async (engine) => expect(await readToEnd(engine)).toSatisfy(isDamage),
  compaction: async (engine, dir) => {
    for (let round = 0; round < 50 && readDamage(dir) === undefined; round++) {
      await put(engine, keys, 200);
      await flush(engine);
    }
  },
};

it.each([
  ["get", ".sst"],
  ["scan", ".sst"],
  ["cursor", ".blob"],
  ["compaction", ".sst"],
] as const)(
  "R104: a %s records the damage of a %s file, and the store can be replaced",
  async (finder, kind) => {
    const dir = await filledDirectory(valueBytes[kind]);
    flipBit(dir, kind);
    const onDamage = vi.fn();
    const engine = await openDataDirectory(dir, { ...options, onDamage });
    await finders[finder]!(engine, dir);
    expect(onDamage.mock.calls).toEqual([[readDamage(dir)]]);
    await closeDespiteDamage(engine);
    await expectReset(dir);
  },
);

it("R104: damage that prevents the opening is recorded", async () => {
  const dir = await filledDirectory();
  flipBit(dir, ".sst", (bytes) => bytes - 3);
  await expect(openDataDirectory(dir, options)).rejects.toSatisfy(isDamage);
  await expectReset(dir);
});

const dropCaches = (engine: Engine) => new Promise<void>((resolve) => engine.caches.drop(resolve));

it("R106: a cursor finds the damage of a cached block only after the caches are dropped", async () => {
  const dir = await filledDirectory();
  const engine = await openDataDirectory(dir, options);
  engine.getMany("data", keys);
  flipBit(dir, ".sst");
  expect(await readToEnd(engine)).toBe("end");
  await dropCaches(engine);
  expect(await readToEnd(engine)).toSatisfy(isDamage);
  await closeDespiteDamage(engine);
});

const ext4 = 0xef53;

it.runIf(statfsSync(tmpdir()).type === ext4)(
  "R106: after a drop, a cursor reads the disk itself",
  async () => {
    const engine = await openDataDirectory(await filledDirectory(valueBytes[".blob"]), options);
    await readToEnd(engine);
    await dropCaches(engine);
    const sectorsBefore = process.resourceUsage().fsRead;
    expect(await readToEnd(engine)).toBe("end");
    const readBytes = 512 * (process.resourceUsage().fsRead - sectorsBefore);
    expect(readBytes).toBeGreaterThanOrEqual(keys.length * valueBytes[".blob"]);
    engine.getMany("data", keys);
    expect(engine.caches.usage().block?.usedBytes).toBeGreaterThan(4_096);
    await engine.close();
  },
);

it("R105: a salvage and the holder of the directory's lock exclude each other", async () => {
  const dir = await filledDirectory();
  const unlock = lockDirectory(dir);
  await expect(withDamagedStore(dir, options, async () => {})).rejects.toMatchObject({ code: "locked" });
  unlock();
  await withDamagedStore(dir, options, async () => expect(() => lockDirectory(dir)).toThrow("already open"));
  lockDirectory(dir)();
});

it("R104: the damage of a log entry in a journal file is recorded, and the store can be replaced", async () => {
  const dir = await filledDirectory();
  const key = writeLogKey({ log: 258, counter: 1 });
  const writer = await openDataDirectory(dir, options);
  const batch = writer.batch();
  batch.put("raft", key, Buffer.from("an entry"));
  writer.write(batch, { sync: true }, () => {});
  await writer.close();
  const engine = await openDataDirectory(dir, options);
  for (const name of readdirSync(join(dir, "journal"))) {
    const path = join(dir, "journal", name);
    writeFileSync(path, readFileSync(path, "latin1").replace("an entry", "An entry"), "latin1");
  }
  expect(() => engine.get("raft", key)).toThrow(StorageError);
  await engine.close();
  await expectReset(dir);
});

it("R8: an error of the disk that has not recurred is no damage", () => {
  expect(isDamage(new StorageError("read_failed", "a read", new Error("Get failed: IO error: pread")))).toBe(
    false,
  );
});

it("R105: only a damaged store is replaced, and an interrupted replacement starts again", async () => {
  const dir = await filledDirectory();
  const interrupt = (): never => {
    throw new Error("interrupted");
  };
  await expect(resetDataDirectory(dir, options, interrupt)).rejects.toThrow("no record of damage");
  recordDamage(dir, "", silentLogger);
  rmSync(join(dir, "rocksdb", "CURRENT"));
  await expect(resetDataDirectory(dir, options, interrupt)).rejects.toThrow("interrupted");
  await expectReset(dir);
});

it.each([
  [".sst", 21],
  [".blob", 1],
] as const)("a salvage skips only the damaged parts of a %s file", async (kind, rowsPerPart) => {
  const dir = await filledDirectory(valueBytes[kind]);
  flipBit(dir, kind);
  flipBit(dir, kind, (bytes) => Math.floor(bytes / 4));
  const parts = await withDamagedStore(dir, options, async (store) => [...store.salvage(all)]);
  const rows = parts.flatMap((part) => ("rows" in part ? part.rows : []));
  expect(parts.filter((part) => "gap" in part)).toHaveLength(2);
  expect(keys.length + 1 - rows.length / 2).toBeLessThanOrEqual(2 * rowsPerPart);
  expect(`${Buffer.from(rows.at(-2)!)}`).toBe("k9");
});
