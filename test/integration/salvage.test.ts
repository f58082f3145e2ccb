// @module-tag slow
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import {
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { crc32 } from "node:zlib";
import { beforeAll, describe, expect, it } from "vitest";
import { Kvorum } from "#client";
import { surveyOf } from "#node/recovery";
import { groupRow, metaTags } from "#proto";
import { encodeMarker, soleVoterConf } from "#raft/host";
import { realClock, seededRandom, silentLogger } from "#runtime";
import { keyedRanges, loadDescriptor } from "#shard";
import { type Engine, openDataDirectory, withDamagedStore, withSoundStore } from "#storage";
import {
  fingerprintOf,
  flipAt,
  journalRecords,
  logRecords,
  rocksFiles,
} from "#storage/testing/stopped-files";
import { moveRowsToTables } from "../chaos/damage-drill.ts";
import { releases } from "../releases/list.ts";
import { BadSector } from "../support/launcher/bad-sector.ts";
import { Cluster } from "../support/launcher/cluster.ts";
import { type CommandResult, kvorum, runCommand } from "../support/launcher/command.ts";
import { kvorumMain, root } from "../support/launcher/root.ts";
import { fileScope, testScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";
import { Bank, quietBank } from "../support/workload/bank.ts";

const bulk = new Map(
  Array.from({ length: 500 }, (_, at) => [`bulk/${at}`, randomBytes(500).toString("hex")]),
);

interface Salvage extends CommandResult {
  /** How many keys of `bulk` the output lacks. */
  readonly missing: number;
}

/** Runs the command. The directory must stay unchanged, and each saved value must be right. */
async function salvage(dir: string, flags: readonly string[] = [], sector?: BadSector): Promise<Salvage> {
  const before = fingerprintOf(dir);
  const options = { folder: dir, environment: sector?.environment ?? {} };
  const result = await runCommand(process.execPath, [kvorumMain, "salvage", dir, ...flags], options);
  expect(fingerprintOf(dir)).toEqual(before);
  const rows = result.out.split("\n").flatMap((line) => (line === "" ? [] : JSON.parse(line)));
  const saved = rows.filter(({ key }) => bulk.has(key));
  expect(saved.filter(({ key, value }) => !value.includes(bulk.get(key)))).toEqual([]);
  return { ...result, missing: bulk.size - new Set(saved.map(({ key }) => key)).size };
}

/** Each fingerprint and each copy would read the 64 MiB of a stopped node's ballast. */
function shrinkBallast(dir: string): void {
  truncateSync(join(dir, "ballast"), 1);
}

function largest(paths: readonly string[]): { readonly path: string; readonly bytes: number } {
  return paths.map((path) => ({ path, bytes: statSync(path).size })).sort((a, b) => b.bytes - a.bytes)[0]!;
}

describe("the directory of a stopped node", () => {
  const scope = fileScope();
  let folder: string;
  let sector: BadSector;
  let copies = 0;

  beforeAll(async () => {
    folder = scope.folder();
    sector = new BadSector(join(folder, "sector"));
    scope.defer(() => sector.heal());
    const defer = (end: () => Promise<void>) => scope.defer(end);
    const cluster = await Cluster.startHealthy({ nodes: 1, replicas: 1, shards: 2, folder, defer });
    const kv = new Kvorum({ urls: [cluster.member("n1").client.url], timeout: "1m" });
    await kv.putMany([...bulk]);
    await moveRowsToTables(kv, "n1");
    for (const key of ["late1", "late2", "late3"]) await kv.put(key, `the value of ${key}`);
    for (const command of ["salvage", "recover"])
      expect((await kvorum([command, "n1"], folder)).err).toContain("the node is running");
    await cluster.member("n1").terminate();
    shrinkBallast(join(folder, "n1"));
  });

  function copy(): string {
    const dir = join(folder, `copy${copies++}`);
    cpSync(join(folder, "n1"), dir, { recursive: true });
    return dir;
  }

  it("R118: a sound one is saved whole", async () => {
    expect(await salvage(copy())).toMatchObject({
      code: 0,
      missing: 0,
      err: "saved 503 keys of the 2 shards on this node; skipped 0 damaged ranges and 0 leased keys\n",
    });
  });

  it("R118: one without CURRENT is saved whole, and kvorum recover rejects it unchanged", async () => {
    const dir = copy();
    rmSync(join(dir, "rocksdb", "CURRENT"));
    for (let run = 0; run < 2; run++) expect(await salvage(dir)).toMatchObject({ code: 0, missing: 0 });
    const before = fingerprintOf(dir);
    for (const flags of [[], ["--survey"], ["--plan", "0123456789abcdef"]]) {
      const result = await kvorum(["recover", dir, ...flags], folder);
      expect(result).toMatchObject({ code: 1, err: expect.stringContaining("CURRENT is missing") });
    }
    expect(fingerprintOf(dir)).toEqual(before);
  });

  it("R118: a survey changes neither a sound directory nor another folder", async () => {
    const empty = join(folder, "empty");
    mkdirSync(empty);
    for (const [dir, code] of [
      [copy(), 0],
      [empty, 1],
    ] as const) {
      const before = fingerprintOf(dir);
      expect(await kvorum(["recover", dir, "--survey"], folder)).toMatchObject({ code });
      expect(fingerprintOf(dir)).toEqual(before);
    }
  });

  it("R118: a flipped bit in the journal costs one record", async () => {
    const dir = copy();
    const records = journalRecords(dir);
    const hasValue = ({ path, offset }: (typeof records)[number]) =>
      readFileSync(path).includes("the value of late2", offset);
    const last = records.findLast(hasValue);
    flipAt(last, 30);
    const result = await salvage(dir);
    expect(result).toMatchObject({ code: 1, missing: 0, out: expect.stringContaining("late3") });
    expect(result.err).toContain(`.journal is damaged from byte ${last?.offset} to`);
  });

  it.each([
    ["the journal", (dir: string) => journalRecords(dir).at(-3), /journal is damaged from byte/],
    ["the MANIFEST", (dir: string) => logRecords(dir, "MANIFEST").at(-1), /MANIFEST-\d+ is damaged/],
  ])("R118: an unreadable sector of %s is named", async (_, positionOf, said) => {
    const dir = copy();
    const { path, offset } = positionOf(dir)!;
    sector.fail(path, { offset: offset - (offset % 512) });
    expect(await salvage(dir, [], sector)).toMatchObject({ code: 1, err: expect.stringMatching(said) });
  });

  it("R118: the keys are saved although the tables of the metadata are unreadable", async () => {
    const dir = copy();
    const tables = rocksFiles(dir, ".sst");
    for (const path of tables) if (path !== largest(tables).path) writeFileSync(path, "");
    const refused = await salvage(dir);
    expect(refused).toMatchObject({ code: 1, out: "" });
    const [, id = ""] = /pass --keyspace-id and --partition; .* ids: (\d+)\n/.exec(refused.err) ?? [];
    const result = await salvage(dir, ["--keyspace-id", id, "--partition", "hash"]);
    expect(result).toMatchObject({ code: 1, missing: 0, err: expect.stringContaining("cannot be opened") });
    expect(await salvage(dir, ["--keyspace-id", "77", "--partition", "hash"])).toMatchObject({ code: 3 });
    expect(await salvage(dir, ["--keyspace-id", id])).toMatchObject({ code: 2 });
  });

  it("R4, R118: a shard that was installing a snapshot is named", async () => {
    const dir = copy();
    const engine = await openDataDirectory(dir, { logger: silentLogger, clock: realClock() });
    const batch = engine.batch();
    const meta = { index: 1_000, term: 1, conf: soleVoterConf(1) };
    const ranges = keyedRanges(loadDescriptor(engine, 1)!);
    const marker = { meta, ranges, chunks: 0, term: 1, checksum: 0, ingested: [] };
    batch.put("meta", groupRow(metaTags.hostInstalling, 1), encodeMarker(marker));
    await new Promise((resolve) => engine.write(batch, { sync: true }, resolve));
    await engine.close();
    const { code, err, missing } = await salvage(dir);
    expect(err).toContain("shard 1 is left out: it was installing a snapshot");
    expect(missing).toBeLessThan(bulk.size);
    expect(code).toBe(1);
  });
});

describe.each(releases)("the directory of release %s", (release) => {
  const scope = testScope();

  it("R118: is read unchanged, without a finding, and as a starting node reads it", async () => {
    const folder = scope.folder();
    execFileSync("tar", ["-xzf", join(root, "test/releases", release, "stored.tar.gz"), "-C", folder]);
    const dir = join(folder, "n1");
    const options = { logger: silentLogger, clock: realClock() };
    const contentsOf = (engine: Engine) => ({
      survey: surveyOf(engine),
      keys: engine
        .scan({ family: "data", start: Uint8Array.of() }, { limit: 1_000 })
        .rows.map((row) => crc32(row)),
    });
    const before = fingerprintOf(dir);
    expect(await withDamagedStore(dir, options, async ({ findings }) => findings)).toEqual([]);
    const read = await withSoundStore(dir, options, async (engine) => contentsOf(engine));
    expect(fingerprintOf(dir)).toEqual(before);
    const engine = await openDataDirectory(dir, options);
    scope.defer(() => engine.close());
    expect(read).toEqual(contentsOf(engine));
  });
});

describe("three nodes under a bank", () => {
  const scope = testScope();

  it("R118: one is killed, damaged in each way and salvaged, and then serves from the same directory", async () => {
    const folder = scope.folder();
    const sector = new BadSector(join(folder, "sector"));
    scope.defer(() => sector.heal());
    const cluster = await Cluster.startHealthy({ folder, shards: 2, defer: (end) => scope.defer(end) });
    const kv = new Kvorum({ urls: cluster.clients.map(({ url }) => url), timeout: "30s" });
    await kv.putMany([...bulk]);
    const bank = new Bank(kv, seededRandom("salvage"), quietBank);
    await bank.start();
    const untilTransfers = (): Promise<true> => {
      const { committed } = bank.counts;
      return until("the bank commits", () => bank.counts.committed > committed + 5);
    };
    const member = cluster.member("n2");
    const dir = join(folder, member.name);
    await moveRowsToTables(kv, member.name);
    await untilTransfers();
    await member.kill();
    shrinkBallast(dir);
    const { out, code, ...sound } = await salvage(dir);
    expect(sound).toMatchObject({ missing: 0, err: expect.not.stringMatching(/rocksdb|unreadable/) });

    renameSync(join(dir, "rocksdb", "CURRENT"), join(folder, "CURRENT"));
    expect(await salvage(dir)).toMatchObject({ out, code });
    renameSync(join(folder, "CURRENT"), join(dir, "rocksdb", "CURRENT"));

    const last = logRecords(dir, "MANIFEST").at(-1);
    flipAt(last, 5);
    expect(await salvage(dir)).toMatchObject({ out, code, err: expect.stringContaining("a flipped bit") });
    flipAt(last, 5);

    const { path, bytes } = largest(rocksFiles(dir, ".sst"));
    sector.fail(path, { offset: 512 * Math.floor(bytes / 1024) });
    const partial = await salvage(dir, [], sector);
    expect(partial.err).toMatch(/skipped unreadable keys after "b.* \(.*rocksdb.\d+.sst: Input.output error/);
    expect(partial.missing).toBeGreaterThan(0);
    expect(partial.missing).toBeLessThan(20);
    expect(partial.code).toBe(1);

    const record = journalRecords(dir).at(-5);
    flipAt(record, 30);
    const err = expect.stringContaining(`is damaged from byte ${record?.offset} to`);
    expect(await salvage(dir)).toMatchObject({ code: 1, missing: 0, err });
    flipAt(record, 30);

    await untilTransfers();
    member.start();
    await member.untilReady();
    expect(existsSync(join(dir, "damaged"))).toBe(false);
    expect(await bank.finish()).toEqual([]);
    expect(await kv.count({ prefix: "bulk/" })).toBe(bulk.size);
  }, 600_000);
});
