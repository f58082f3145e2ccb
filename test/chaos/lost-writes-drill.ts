/**
 * Kills one of three nodes under a running bank, and makes its store lose synced writes (R7, R116).
 * @module
 */
import { readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Kvorum } from "#client";
import { seededRandom } from "#runtime";
import { readFileName } from "#storage";
import { Cluster, type Member } from "../support/launcher/cluster.ts";
import type { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";
import { Bank, quietBank } from "../support/workload/bank.ts";
import { load, scrub, untilReportedHealthy } from "./damage-drill.ts";
import { logHeaders } from "./file-damage/structure.ts";

interface Fixture {
  readonly kv: Kvorum;
  readonly bank: Bank;
  readonly node: Member;
  readonly dir: string;
}

/** Damages the node, and resolves after its store is a new one. @returns the number of bulk keys */
type Loss = (fixture: Fixture) => Promise<number>;

const patience = { limitMs: 10 * 60_000 };
/** The least budget, with which RocksDB's write buffer has 9 MiB. */
const environment = { KVORUM_MEMORY: "256MiB" };
/** More than the write buffer and the rows that are only in the journal. */
const flushedMegabytes = 13;

/** @returns the violations */
export async function lostWritesDrill(scope: Scope, lose: Loss): Promise<readonly string[]> {
  const folder = scope.folder();
  const cluster = await Cluster.startHealthy({
    folder,
    defer: (end) => scope.defer(end),
    shards: 2,
    environmentOf: () => ({ environment }),
  });
  const kv = new Kvorum({ urls: cluster.clients.map(({ url }) => url), timeout: "30s" });
  const bank = new Bank(kv, seededRandom("lost writes"), quietBank);
  await bank.start();
  const violations: string[] = [];
  let keys: number;
  try {
    await untilReportedHealthy(cluster, kv);
    keys = await lose({ kv, bank, node: cluster.member("n3"), dir: join(folder, "n3") });
    await cluster.untilHealthy();
    await untilReportedHealthy(cluster, kv);
  } finally {
    violations.push(...(await bank.finish()));
  }
  const { run, shards } = await scrub(kv);
  if (run?.skipped !== 0 || shards.mismatch > 0)
    violations.push(`the replicas do not all agree: ${JSON.stringify({ run, shards })}`);
  const found = await kv.count({ prefix: "bulk/" }, { timeout: "1m" });
  if (found !== keys) violations.push(`${found} of ${keys} keys are left`);
  return violations;
}

/** One flipped bit makes RocksDB take the MANIFEST's record of a flush for a torn one. */
export const forgetTable: Loss = async ({ kv, node, dir }) => {
  const rocks = join(dir, "rocksdb");
  const manifest = join(rocks, readFileSync(join(rocks, "CURRENT"), "latin1").trim());
  const bytesBefore = statSync(manifest).size;
  const walFiles = (): string[] => readdirSync(rocks).filter((name) => name.endsWith(".log"));
  const [firstWal = ""] = walFiles();
  const keys = await load(kv, flushedMegabytes);
  await until(
    "a flush has replaced the first WAL, and the next one has rows",
    () => walFiles().every((name) => name !== firstWal && statSync(join(rocks, name)).size > 0),
    patience,
  );
  await node.kill();
  const content = readFileSync(manifest);
  // A compaction may have added records, which the longer length now covers too.
  const record = logHeaders(content).find(({ offset }) => offset >= bytesBefore);
  if (record === undefined) throw new Error("the MANIFEST has no record of the flush");
  content.writeUInt8(content.readUInt8(record.offset + 5) ^ 64, record.offset + 5);
  writeFileSync(manifest, content);
  node.expectsDamage = true;
  node.start();
  await node.untilReady();
  if ((await node.metric("kvorum_storage_resets_total")) !== 1)
    throw new Error("n3 is ready on its old store");
  if (!readFileSync(node.logPath, "utf8").includes("RocksDB has lost writes"))
    throw new Error("n3 has not reported the hole");
  return keys;
};

/**
 * A power failure loses the end of the journal although it was synced, and the watermark of that end. The
 * node cannot know that, but its peers do (R1).
 */
export const loseJournalEnd: Loss = async ({ kv, bank, node, dir }) => {
  const watermark = await until(
    "the watermark is read whole",
    () => /^((\d+) (\d+)) \1\n$/.exec(readFileSync(join(dir, "journaled"), "latin1")) ?? false,
  );
  const keys = await load(kv, 1);
  const { committed } = bank.counts;
  await until("more transfers commit", () => bank.counts.committed >= committed + 5, patience);
  await node.kill();
  const [text, , number, offset] = watermark;
  writeFileSync(join(dir, "journaled"), text);
  for (const name of readdirSync(join(dir, "journal"))) {
    const id = readFileName(name);
    if (id?.number === Number(number)) truncateSync(join(dir, "journal", name), Number(offset));
    else if (id !== undefined && id.number > Number(number)) rmSync(join(dir, "journal", name));
  }
  const started = node.start();
  await until("n3 exits", () => !node.running, patience);
  if (!started.logTail.includes("this data directory is out of date"))
    throw new Error(`n3 has not been rejected: ${started.logTail}`);
  const settings = await kv.admin.getSettings();
  await kv.admin.changeSettings({ down_after_ms: 2_000 });
  await until("n3 is down, and is removed", () => kv.admin.removeNode(node.name, { force: true }));
  await kv.admin.changeSettings(settings);
  rmSync(dir, { recursive: true });
  node.start();
  return keys;
};
