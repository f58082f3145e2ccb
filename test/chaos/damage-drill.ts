/**
 * Flips a bit in a table file of each of three nodes in turn, under a running bank (R104, R105).
 * @module
 */
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { Kvorum, type ScrubAdmin } from "#client";
import { seededRandom } from "#runtime";
import { flipBit } from "#storage/testing/flip-bit";
import { Cluster, type Member } from "../support/launcher/cluster.ts";
import type { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";
import { Bank, type BankShape } from "../support/workload/bank.ts";

export interface DrillOptions {
  /** The size of the data beside the bank. */
  readonly megabytes: number;
  readonly bankShape: BankShape;
  readonly say: (line: string) => void;
}

const patience = { limitMs: 30 * 60_000 };
/** A flipped bit is not found if it is in an index, or in a block that no shard's range includes. */
const flipsMax = 5;
/** A store of up to this size may have all its rows in write buffers. */
const bufferedMegabytesMax = 300;

/** @returns the violations */
export function damageDrill(scope: Scope, options: DrillOptions): Promise<readonly string[]> {
  const { megabytes, say } = options;
  return underBank(scope, options, async ({ cluster, kv, bank }) => {
    for (const member of cluster.members) {
      if (megabytes <= bufferedMegabytesMax) await moveRowsToTables(kv, member.name);
      await damage(cluster, kv, member, say);
      await untilReportedHealthy(cluster, kv);
      say(`${member.name} is rebuilt; ${bank.counts.committed} transfers so far`);
    }
  });
}

export interface BankOptions extends DrillOptions {
  /** Further variables of each node. */
  readonly environment?: Readonly<Record<string, string>>;
}

export interface BankedCluster {
  readonly cluster: Cluster;
  readonly kv: Kvorum;
  readonly bank: Bank;
}

/**
 * Runs `act` on three healthy nodes, beside a bank and the keys `bulk/…`. It then checks the bank's sum,
 * those keys, and that all replicas agree.
 * @returns the violations
 */
export async function underBank(
  scope: Scope,
  { megabytes, bankShape, say, environment }: BankOptions,
  act: (banked: BankedCluster) => Promise<void>,
): Promise<readonly string[]> {
  const cluster = await Cluster.startHealthy({
    folder: scope.folder(),
    defer: (end) => scope.defer(end),
    shards: 4,
    // As in a cluster from `kvorum init`, each node is a founder and is bound to its id.
    commonFlags: ["--bootstrap-expect", "3", "--shards", "4", "--history", "off"],
    environmentOf: (name) => ({ environment: { ...environment, KVORUM_NODE_ID: name.slice(1) } }),
  });
  const kv = new Kvorum({ urls: cluster.clients.map(({ url }) => url), timeout: "30s" });
  const keys = await load(kv, megabytes);
  say(`loaded ${megabytes} MB in ${keys} keys`);
  const bank = new Bank(kv, seededRandom("damage"), bankShape);
  await bank.start();
  const violations: string[] = [];
  try {
    await untilReportedHealthy(cluster, kv);
    await act({ cluster, kv, bank });
  } finally {
    violations.push(...(await bank.finish()));
  }
  const { run, shards } = await scrub(kv);
  if (run?.skipped !== 0 || shards.mismatch > 0)
    violations.push(`the replicas do not all agree: ${JSON.stringify({ run, shards })}`);
  const found = await kv.count({ prefix: "bulk/" }, { timeout: "1m" });
  if (found !== keys) violations.push(`${found} of ${keys} keys are left`);
  say(`the bank: ${JSON.stringify(bank.counts)}`);
  return violations;
}

/** A fifth of each megabyte is in tables, and the rest in blob files. @returns the number of keys */
export async function load(kv: Kvorum, megabytes: number): Promise<number> {
  const sizes = [...Array<number>(200).fill(1_000), ...Array<number>(50).fill(16_000)];
  let next = 0;
  const write = async (): Promise<void> => {
    while (next < megabytes) {
      const prefix = `bulk/${next++}/`;
      await kv.putMany(sizes.map((bytes, at) => [prefix + at, randomBytes(bytes)] as const));
    }
  };
  await Promise.all([write(), write(), write()]);
  return megabytes * sizes.length;
}

export async function moveRowsToTables(kv: Kvorum, name: string): Promise<void> {
  await kv.admin.compactNode(name);
  await until(
    "the compaction ends",
    async () => (await kv.admin.getNode(name)).compaction?.state !== "running",
    patience,
  );
}

/** Resolves after the node has found the damage. */
async function damage(cluster: Cluster, kv: Kvorum, member: Member, say: DrillOptions["say"]): Promise<void> {
  const { name } = member;
  member.expectsDamage = true;
  for (let flip = 0; flip < flipsMax; flip++) {
    const path = flipBit(join(cluster.folder, name), ".sst", (bytes) => Math.floor(bytes / (2.7 + flip)));
    say(`flipped a bit in ${path}`);
    await kv.admin.startScrub();
    const outcome = await until(
      "the scrub ends",
      async () => {
        if (!member.running || (await member.metric("kvorum_storage_resets_total")) > 0) return "found";
        const isOver = (await kv.admin.getScrub()).run?.state !== "running";
        const isUnharmed =
          (await member.metric("kvorum_node_ready")) === 1 &&
          (await member.metric("kvorum_storage_resets_total")) === 0;
        return isOver && isUnharmed && "missed";
      },
      patience,
    );
    if (outcome === "found") return say(`${name} has found the damage`);
  }
  throw new Error(`${name} has not noticed ${flipsMax} flipped bits`);
}

/** Runs a scrub of all shards, after the one that may be running. */
export async function scrub(kv: Kvorum): Promise<Awaited<ReturnType<ScrubAdmin["getScrub"]>>> {
  const untilIdle = () =>
    until(
      "the scrub ends",
      async () => {
        const status = await kv.admin.getScrub();
        return status.run?.state !== "running" && status;
      },
      patience,
    );
  await untilIdle();
  await kv.admin.startScrub();
  return await untilIdle();
}

export async function untilReportedHealthy(cluster: Cluster, kv: Kvorum): Promise<void> {
  await until(
    "the cluster reports that it can lose a node",
    async () => {
      if (!cluster.members.every(({ running }) => running)) return true;
      const { shards, can_lose: canLose } = await kv.admin.getCluster();
      return shards.healthy === shards.total && canLose.nodes === 1;
    },
    patience,
  );
  cluster.assertAlive();
}
