/**
 * Writes one example of everything that cluster version 8 and directory format 4 add to a single node, with
 * the release's own node and client.
 * @module
 */
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { Kvorum } from "#client";
import { shardsOf } from "../support/client/admin.ts";
import type { HttpClient } from "../support/client/http.ts";
import type { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";
import { readShards } from "./contents.ts";
import { startSingleNode } from "./single-node.ts";
import {
  pinnedKey,
  readOperations,
  readSampledBytes,
  scrub,
  settings,
  shardCountOf,
  type Version8,
} from "./version-8.ts";

/** At the full rate, the size samples of these rows would exceed their budget, so they get lower rates. */
const sampled = { rows: 2_400, keyBytes: 4_000, valueBytes: 30_000, rowsAtOnce: 20 } as const;

/** Leaves the data directory `n1` in `folder`, with its node killed. */
export async function recordVersion8(scope: Scope, checkout: string, folder: string): Promise<Version8> {
  const main = join(checkout, "dist/node/main.js");
  const release: { Kvorum: typeof Kvorum } = await import(
    pathToFileURL(join(checkout, "dist/client/mod.js")).href
  );
  const { cluster, client } = await startSingleNode(scope, { folder, main });
  const kv = new release.Kvorum({ url: client.url, timeout: "30s" });
  await kv.admin.changeSettings(settings);
  await splitAndMerge(kv, client);
  await writeSampledRows(kv);
  const recording = {
    scrub: await scrub(kv.admin),
    shards: await readShards(client),
    operations: await readOperations(kv),
    sampledBytes: await readSampledBytes(client),
  };
  await cluster.member("n1").kill();
  return { recordedAtMs: Date.now(), ...recording };
}

/** Leaves an empty shard before the pinned boundary, from merges, and several shards with keys after it. */
async function splitAndMerge(kv: Kvorum, client: HttpClient): Promise<void> {
  await kv.admin.createKeyspace({ name: "ranges", partition: "range" });
  const whole = (await shardsOf(client)).find(({ keyspace }) => keyspace === "ranges");
  await kv.admin.splitShard(whole?.id ?? 0, { at: pinnedKey });
  await until("the split is done", async () => (await shardCountOf(client, "ranges")) === 2);
  const ranges = kv.keyspace("ranges");
  for (const prefix of ["a", "z"])
    for (const name of ["1", "2", "3"]) await ranges.put(`${prefix}${name}`, "x".repeat(33_000));
  const { split_bytes: splitBytes = 0 } = await kv.admin.getSettings();
  await kv.admin.changeSettings({ split_bytes: 2 ** 16 });
  await until("each key has a shard", async () => (await shardCountOf(client, "ranges")) === 6);
  await kv.admin.changeSettings({ split_bytes: splitBytes });
  for (const name of ["1", "2", "3"]) await ranges.delete(`a${name}`);
  await until("the empty shards are merged", async () => {
    const running = await kv.admin.listOperations({ state: "running" });
    return running.length === 0 && (await shardCountOf(client, "ranges")) === 4;
  });
}

async function writeSampledRows(kv: Kvorum): Promise<void> {
  await kv.admin.createKeyspace({ name: "sampled", partition: "range" });
  const value = "x".repeat(sampled.valueBytes);
  const put = (row: number): Promise<unknown> =>
    kv.keyspace("sampled").put(String(row).padStart(sampled.keyBytes, "0"), value);
  for (let first = 0; first < sampled.rows; first += sampled.rowsAtOnce)
    await Promise.all(Array.from({ length: sampled.rowsAtOnce }, (_, i) => put(first + i)));
}
