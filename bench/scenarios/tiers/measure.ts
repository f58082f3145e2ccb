/** Time-ordered keys on three warm and three cold nodes. @module */
import { mkdirSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import type { ApiType } from "#proto";
import { Cluster, root, type Scope, until } from "#test/support";
import { Admin } from "../../servers/admin.ts";
import { slowSyncEnvironment } from "../../servers/slow-sync.ts";
import { keyOf, keyspace, stream, Traffic, valueBytes } from "./traffic.ts";

/**
 * The times are shortened from a day and five minutes. The rates that count as quiet and busy are the
 * defaults.
 */
export const tierSettings = { cold_after_ms: 10_000, warm_after_ms: 5_000 } as const;
export const coldSyncMs = 40;
const coldNodes = ["n4", "n5", "n6"];
/**
 * The data ends up in about this many shards, because a split leaves a shard of time-ordered keys half full.
 */
const shards = 24;
/** The newest events, as a share of all that the run writes. */
const recentPart = 0.03;
const steadyWritesPerSecond = 5;
const scansPerSecond = 40;
const settleLimitMs = 70_000;
const returnLimitMs = 40_000;

export interface TiersOptions {
  readonly directory: string;
  readonly seed: number;
  readonly bytes: number;
  /** How long it takes to write them. */
  readonly loadMs: number;
  readonly readsPerSecond: number;
  readonly log: (line: string) => void;
  readonly scope: Scope;
}

export type ReadCounts = Readonly<Record<"hot" | "warm" | "cold", number>>;

export interface TiersResult {
  readonly traffic: Traffic;
  /** After the moves have settled. */
  readonly tiers: ApiType<"Tiers">;
  readonly shards: number;
  /** From the first write until the old range becomes busy. */
  readonly reads: ReadCounts;
  /**
   * From the first scan until all replicas of the oldest shard are on warm nodes; undefined if it did not
   * return.
   */
  readonly returnMs: number | undefined;
  /** The nodes that reported an unhealthy disk at any time. */
  readonly sick: readonly string[];
}

export async function measureTiers(options: TiersOptions): Promise<TiersResult> {
  const { bytes, loadMs, readsPerSecond, log } = options;
  const { cluster, admin } = await start(options);
  const events = Math.ceil(bytes / valueBytes);
  const traffic = new Traffic(cluster.clients, options.seed, Math.ceil(events * recentPart));
  const sick = new Set<string>();
  let isOver = false;
  const inspect = async (): Promise<void> => {
    for (const { name, ailment } of await admin.nodes()) if (ailment !== null) sick.add(name);
  };
  const background = [
    stream(
      readsPerSecond,
      () => traffic.read(),
      () => isOver,
    ),
    stream(1, inspect, () => isOver),
  ];
  try {
    log(`writing ${events} events in ${loadMs / 1000} s`);
    await stream(
      (1000 * events) / loadMs,
      () => traffic.write(),
      () => traffic.events >= events || traffic.failures.length > events,
    );
    background.push(
      stream(
        steadyWritesPerSecond,
        () => traffic.write(),
        () => isOver,
      ),
    );
    log("waiting for the moves to settle");
    const tiers = await settled(admin);
    const reads = await readCounts(cluster);
    const own = (await admin.shards()).filter((shard) => shard.keyspace === keyspace);
    log("scanning the oldest shard");
    const returnMs = await reheatOldest(admin, traffic, Math.floor(events / shards / 2));
    cluster.assertAlive();
    return { traffic, tiers, shards: own.length, reads, returnMs, sick: [...sick] };
  } finally {
    isOver = true;
    await Promise.allSettled(background);
  }
}

async function start({ directory, bytes, scope }: TiersOptions): Promise<{ cluster: Cluster; admin: Admin }> {
  mkdirSync(directory, { recursive: true });
  const cold = { ...slowSyncEnvironment(root, directory, coldSyncMs), KVORUM_LABELS: "tier=cold" };
  const cluster = await Cluster.startHealthy({
    folder: directory,
    nodes: 6,
    shards: 1,
    environmentOf: (name) => ({ environment: coldNodes.includes(name) ? cold : {} }),
    defer: (end) => scope.defer(end),
  });
  const admin = new Admin(cluster);
  const change = async (...request: Parameters<Admin["send"]>): Promise<void> => {
    const { status, body } = await admin.send(...request);
    if (status >= 300) throw new Error(`${request[1]}: ${status} ${body}`);
  };
  await change("PATCH", "/v1/admin/config", {
    ...tierSettings,
    split_bytes: Math.ceil((2 * bytes) / shards),
  });
  await change("POST", "/v1/admin/keyspaces", { name: keyspace, partition: "range", tier: "auto" });
  return { cluster, admin };
}

/** Waits until nothing has changed tier for longer than a quiet shard needs to cool, or until the limit. */
async function settled(admin: Admin): Promise<ApiType<"Tiers">> {
  const calmMs = tierSettings.cold_after_ms + 12_000;
  const startedMs = performance.now();
  for (let changedMs = startedMs; ; await delay(500)) {
    const { tiers } = await admin.get<ApiType<"Cluster">>("/v1/admin/cluster");
    if (tiers === undefined) throw new Error("the cluster reports no tiers");
    const nowMs = performance.now();
    if (tiers.misplaced_replicas > 0) changedMs = nowMs;
    if (nowMs - changedMs > calmMs || nowMs - startedMs > settleLimitMs) return tiers;
  }
}

/** Sums `kvorum_tier_reads_total` over the nodes. */
async function readCounts({ clients }: Cluster): Promise<ReadCounts> {
  const pages = await Promise.all(clients.map((client) => client.call("GET", "/metrics")));
  const text = pages.map(({ body }) => body.toString()).join("\n");
  const sumOf = (tier: string): number =>
    [...text.matchAll(new RegExp(`^kvorum_tier_reads_total\\{.*tier="${tier}".*\\} (\\S+)$`, "gm"))].reduce(
      (sum, [, count]) => sum + Number(count),
      0,
    );
  return { hot: sumOf("hot"), warm: sumOf("warm"), cold: sumOf("cold") };
}

/** @returns undefined unless the shard was cold at first and warm within the limit */
async function reheatOldest(admin: Admin, traffic: Traffic, events: number): Promise<number | undefined> {
  const coldReplicas = async (): Promise<number> => {
    const { replicas } = await admin.get<ApiType<"Location">>(
      `/v1/admin/locate?keyspace=${keyspace}&key=${keyOf(0)}`,
    );
    return replicas.filter((name) => coldNodes.includes(name)).length;
  };
  if ((await coldReplicas()) < coldNodes.length) return undefined;
  const startedMs = performance.now();
  let isOver = false;
  const scans = stream(
    scansPerSecond,
    () => traffic.scanOld(events),
    () => isOver,
  );
  const returnMs = await until("the oldest shard is warm", async () => (await coldReplicas()) === 0, {
    limitMs: returnLimitMs,
    everyMs: 250,
  }).then(
    () => performance.now() - startedMs,
    () => undefined,
  );
  isOver = true;
  await scans;
  return returnMs;
}
