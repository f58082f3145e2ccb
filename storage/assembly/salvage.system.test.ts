import { randomBytes } from "node:crypto";
import { cpSync, mkdtempSync, realpathSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { afterAll, beforeAll, expect, it } from "vitest";
import { realClock, silentLogger } from "#runtime";
import { type Engine, families } from "../contract/engine.ts";
import { openRocks } from "../rocks/rocks.ts";
import { loadBinding } from "../rocks/rocks-binding.ts";
import { guardFamily } from "../rocks/rocks-database.ts";
import { flipBit } from "../testing/flip-bit.ts";
import { fingerprintOf, flipAt, journalRecords, logRecords, rocksFiles } from "../testing/stopped-files.ts";
import { openDataDirectory } from "./data-directory.ts";
import { withDamagedStore, withSoundStore } from "./salvage.ts";

const options = { logger: silentLogger, clock: realClock() };
const slow = { tags: ["slow"] };
const all = { family: "data", start: Buffer.from("a"), end: Buffer.from("z") } as const;

/** The batches of the store by the suffixes of their keys. Their keys alternate. */
const batches = { t1: 200, t2: 200, blob: 5, w1: 100, w2: 100, w3: 100, j1: 10, j2: 10, j3: 10 };
type Suffix = keyof typeof batches;

let folder: string;
let copies = 0;

async function put(engine: Engine, suffix: Suffix): Promise<void> {
  const batch = engine.batch();
  for (let at = 0; at < batches[suffix]; at++)
    batch.put("data", Buffer.from(`k${1000 + at}${suffix}`), randomBytes(suffix === "blob" ? 3_000 : 500));
  await new Promise((resolve) => engine.write(batch, { sync: true }, resolve));
}

/**
 * After a sync, RocksDB rewrites the first table of each family. That must not overlap with a later flush,
 * because the cases select tables and MANIFEST records by their order.
 */
async function untilCompacted(dir: string): Promise<void> {
  const handles = [...families, "samples", guardFamily].map((name) => {
    const handle = new (loadBinding().Database)();
    handle.open(realpathSync(join(dir, "rocksdb")), { name, readOnly: false });
    return handle;
  });
  const has = (property: string) => handles.some((handle) => handle.getDBIntProperty(property) !== 0);
  while (has("rocksdb.compaction-pending") || has("rocksdb.num-running-compactions")) await setTimeout(1);
  for (const handle of handles) handle.close();
}

/** Builds a killed node's directory: two tables, a blob file, and three batches each in WAL and journal. */
beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), "kvorum-salvage-"));
  const dir = join(folder, "running");
  const stack = await openDataDirectory(dir, options);
  for (const suffix of ["j1", "j2", "j3"] as const) await put(stack, suffix);
  await stack.close();
  const base = openRocks(dir, options);
  for (const suffix of ["t1", "blob", "t2", "w1", "w2", "w3"] as const) {
    await put(base, suffix);
    await untilCompacted(dir);
    if (suffix.startsWith("t")) await new Promise((resolve) => base.maintenance.flush(resolve));
  }
  cpSync(dir, join(folder, "killed"), { recursive: true });
  await base.close();
  writeFileSync(join(folder, "killed", "journal", "unfinished.new"), "");
});
afterAll(() => rmSync(folder, { recursive: true }));

function killedStore(): string {
  const dir = join(folder, `${copies++}`);
  cpSync(join(folder, "killed"), dir, { recursive: true });
  return dir;
}

const dataTables = (dir: string) => rocksFiles(dir, ".sst").filter((path) => statSync(path).size > 50_000);

function salvage(dir: string) {
  // The process has one block cache, in which the copies of a table share their blocks.
  loadBinding().config({ blockCacheSize: 1 });
  return withDamagedStore(dir, options, ({ findings, salvage }) => {
    const parts = [...salvage(all)];
    const missing: Record<string, number> = { ...batches };
    for (const [at, row] of parts.flatMap((part) => ("rows" in part ? part.rows : [])).entries())
      if (at % 2 === 0) missing[`${Buffer.from(row)}`.slice(5)]! -= 1;
    const gaps = parts.flatMap((part) => ("gap" in part ? `gap: ${part.reason}` : []));
    return Promise.resolve({
      missing: Object.fromEntries(Object.entries(missing).filter(([, count]) => count !== 0)),
      said: [...findings.map(({ effect, text }) => `${effect}: ${text}`), ...gaps].join("\n"),
    });
  });
}

interface Case {
  readonly damage: (dir: string) => void;
  readonly said: RegExp;
  /** The number of missing keys of each batch. */
  readonly missing?: Partial<Record<Suffix, unknown>>;
  /** The survey of a recovery accepts the store. */
  readonly starts?: true;
}

const remove = (path: string) => (dir: string) => rmSync(join(dir, path), { recursive: true });
const few = expect.toSatisfy((count: number) => count > 0 && count < 20);

const quickCases: Record<string, Case> = {
  "no damage": { damage: () => {}, said: /^$/, starts: true },
  "no CURRENT": { damage: remove("rocksdb/CURRENT"), said: /^none: rocksdb.CURRENT is missing$/ },
  "a flipped bit in the length of the MANIFEST's last record": {
    damage: (dir) => flipAt(logRecords(dir, "MANIFEST").at(-1), 5),
    said: /^none: rocksdb.MANIFEST-\d+ has a flipped bit in its record at byte \d+$/,
  },
  "a flipped bit in the journal": {
    damage: (dir) => flipAt(journalRecords(dir).at(-2), 100),
    said: /^lost: journal.*journal is damaged from byte \d+ to \d+$/,
    missing: { j2: 10 },
  },
};

const slowCases: Record<string, Case> = {
  "a wrong CURRENT": {
    damage: (dir) => writeFileSync(join(dir, "rocksdb/CURRENT"), "MANIFEST-999999\n"),
    said: /^none: rocksdb.CURRENT is damaged$/,
  },
  "no OPTIONS, lock or sequence file": {
    damage: (dir) => {
      for (const path of [...rocksFiles(dir, "OPTIONS"), ...rocksFiles(dir, "LOCK")]) rmSync(path);
      rmSync(join(dir, "sequence"));
    },
    said: /^$/,
    starts: true,
  },
  "a flipped bit in the MANIFEST's first record": {
    damage: (dir) => flipAt(logRecords(dir, "MANIFEST")[0], 10),
    said: /^none: .* has a flipped bit in its record at byte 0$/,
  },
  "a MANIFEST without its last record": {
    damage: (dir) => {
      const { path, offset } = logRecords(dir, "MANIFEST").at(-1)!;
      truncateSync(path, offset);
    },
    said: /^lost: RocksDB's writes \d+ to \d+ are in no WAL or listed table\nlost: .*has lost writes/,
    missing: { t2: 200, blob: 5 },
  },
  "a missing table": {
    damage: (dir) => rmSync(dataTables(dir)[0]!),
    said: /^lost: rocksdb.\d+.sst is missing$/,
    missing: { t1: 200 },
  },
  "a flipped bit in a table's footer": {
    damage: (dir) => flipAt({ path: dataTables(dir)[1]!, offset: statSync(dataTables(dir)[1]!).size }, -3),
    said: /^lost: rocksdb.\d+.sst cannot be opened$/,
    missing: { t2: 200, blob: 5 },
  },
  "a bad block under the keys of the journal": {
    damage: (dir) => flipAt({ path: dataTables(dir)[0]!, offset: 0 }, 100),
    said: /^gap: .*block checksum mismatch.* in rocksdb.\d+.sst offset 0 .*$/,
    missing: { t1: few, t2: few, blob: few, w1: few, w2: few, w3: few },
  },
  "a flipped bit in a blob file": {
    damage: (dir) => void flipBit(dir, ".blob"),
    said: /^gap: .*Corruption.*$/,
    missing: { blob: 1 },
  },
  "a flipped bit in the WAL": {
    damage: (dir) => flipAt(logRecords(dir, ".log").at(-2), 100),
    said: /^lost: rocksdb.\d+.log is damaged at byte \d+\nlost: RocksDB's writes /,
    missing: { w2: 100 },
  },
  "no WAL": {
    damage: (dir) => rmSync(rocksFiles(dir, ".log").at(-1)!),
    said: /^lost: synced data is missing: recovery ended at/,
    missing: { w1: 100, w2: 100, w3: 100 },
  },
  "a flipped bit in the file number of the journal's last rows": {
    damage: (dir) => {
      // Releases up to 0.8.0 have no watermark, so the record may be a torn one.
      writeFileSync(join(dir, "journaled"), "");
      flipAt(journalRecords(dir).at(-1), 8);
    },
    said: /^torn: journal.* is damaged or incomplete at byte \d+$/,
    missing: { j3: 10 },
    starts: true,
  },
  "a flipped bit in the length of the journal's first rows": {
    damage: (dir) => flipAt(journalRecords(dir)[0], 2),
    said: /^lost: journal.* is damaged from byte \d+ to \d+$/,
    missing: { j1: 10 },
  },
  "a journal without its end": {
    damage: (dir) => {
      const { path, offset } = journalRecords(dir).at(-1)!;
      truncateSync(path, offset);
    },
    said: /^lost: journal.* is damaged from byte \d+ to \d+$/,
    missing: { j3: 10 },
  },
  "no journal": {
    damage: remove("journal"),
    said: /^lost: journal. is missing or empty$/,
    missing: { j1: 10, j2: 10, j3: 10 },
  },
  "a recorded loss in a folder that is named like lasting damage": {
    damage: (dir) => writeFileSync(join(dir, "damaged"), "/srv/options/rocksdb/000009.blob is missing"),
    said: /^lost: the node has recorded damage .*options.* is missing.$/,
  },
  "a recorded loss that has left no trace": {
    damage: (dir) => writeFileSync(join(dir, "damaged"), "a table is forgotten"),
    said: /^lost: the node has recorded damage .a table is forgotten.$/,
  },
};

async function check({ damage, said, missing = {}, starts }: Case): Promise<void> {
  const dir = killedStore();
  damage(dir);
  const before = fingerprintOf(dir);
  const first = await salvage(dir);
  expect(first).toEqual({ missing, said: expect.stringMatching(said) });
  expect(await salvage(dir)).toEqual(first);
  const surveyed = await withSoundStore(dir, options, async () => "sound").catch(({ code }) => code);
  // Only a read finds a bad block.
  expect(surveyed).toBe(starts || first.said.startsWith("gap") ? "sound" : "damaged");
  expect(fingerprintOf(dir)).toEqual(before);
}

const title = "R118: a salvage of a store with %s changes nothing, and names what it lacks";
it.each(Object.entries(quickCases))(title, (_, one) => check(one));
it.each(Object.entries(slowCases))(title, slow, (_, one) => check(one));

it("R116, R118: a forgotten table is saved after a node has rejected the store", slow, async () => {
  const dir = killedStore();
  flipAt(logRecords(dir, "MANIFEST").at(-1), 5);
  await expect(openDataDirectory(dir, options)).rejects.toMatchObject({ code: "truncated_recovery" });
  expect(await salvage(dir)).toEqual({ missing: {}, said: expect.stringMatching(/^none: .*flipped bit.*$/) });
});

it("R118: a store without a MANIFEST is rejected, and stays unchanged", slow, async () => {
  const dir = killedStore();
  for (const path of rocksFiles(dir, "MANIFEST")) rmSync(path);
  const before = fingerprintOf(dir);
  await expect(salvage(dir)).rejects.toThrow("no MANIFEST");
  expect(fingerprintOf(dir)).toEqual(before);
});
