// @module-tag slow
import { randomBytes } from "node:crypto";
import { beforeAll, expect, it } from "vitest";
import { Kvorum } from "#client";
import { Cluster, type Member } from "../support/launcher/cluster.ts";
import { SlowDisk } from "../support/launcher/slow-disk.ts";
import { fileScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";

const scope = fileScope();
const perPrefix = 400;
const keysOf = (prefix: string) => Array.from({ length: perPrefix }, (_, i) => `${prefix}/${i}`);
/** Every other value is stored in a blob file. */
const entriesOf = (prefix: string) =>
  keysOf(prefix).map((key, i) => [key, randomBytes(i % 2 === 0 ? 1_000 : 6_000)] as const);

let disk: SlowDisk;
let node: Member;
let kv: Kvorum;
let beforeOverwrite: Date;

const counted = async (items: AsyncIterable<unknown>) => {
  let count = 0;
  for await (const _ of items) count += 1;
  return count;
};

/** Each reads the rows of its own prefix, and returns how many it found. */
const operations: Record<string, (prefix: string) => Promise<number>> = {
  gets: async (prefix) =>
    (await Promise.all(keysOf(prefix).map((key) => kv.get(key)))).filter(Boolean).length,
  batch: async (prefix) => (await kv.getMany(keysOf(prefix))).filter(Boolean).length,
  scan: (prefix) => counted(kv.scan({ prefix })),
  count: (prefix) => kv.count({ prefix }),
  past: (prefix) => counted(kv.scan({ prefix }, { at: beforeOverwrite })),
  conditions: async (prefix) => {
    const results = await Promise.all(keysOf(prefix).map((key) => kv.put(key, "x", { ifAbsent: true })));
    return results.filter(({ ok }) => !ok).length;
  },
  overwrites: async (prefix) => {
    await kv.putMany(entriesOf(prefix));
    return kv.count({ prefix });
  },
  deletes: async (prefix) => (await kv.deleteMany(keysOf(prefix))).deleted,
  range: async (prefix) => (await kv.deleteRange({ prefix })).deleted,
  backup: async (prefix) => {
    const response = await fetch(`http://127.0.0.1:${node.client.port}/v1/backup`);
    return (await response.text()).split(`"${prefix}/`).length - 1;
  },
};

beforeAll(async () => {
  disk = new SlowDisk(scope.folder());
  const cluster = await Cluster.startHealthy({
    folder: scope.folder(),
    nodes: 1,
    shards: 1,
    replicas: 1,
    environmentOf: () => disk,
    defer: (end) => scope.defer(end),
  });
  node = cluster.member("n1");
  kv = new Kvorum({ urls: [`http://127.0.0.1:${node.client.port}`], timeout: "1m" });
  await kv.admin.changeKeyspace("default", { history_ms: 3_600_000 });
  for (const prefix of Object.keys(operations)) await kv.putMany(entriesOf(prefix));
  beforeOverwrite = new Date(Date.now() + 1);
  await kv.putMany(entriesOf("past"));
  await node.client.call("POST", "/v1/admin/nodes/n1/compact");
  await until("all rows are in files", async () => {
    const { compaction } = await node.client.json<{ compaction?: { state: string } }>("/v1/admin/nodes/n1");
    return compaction?.state === "done";
  });
  disk.setDelays({ readMs: 1, syncMs: 0 });
});

it.runIf(process.platform === "linux").each(Object.entries(operations))(
  "R101: the main thread reads almost no table for: %s",
  async (prefix, run) => {
    const blockingReads = () => node.metric("kvorum_storage_blocking_reads_total");
    const blockingBefore = await blockingReads();
    const before = disk.tableReads();
    expect(await run(prefix)).toBe(perPrefix);
    const after = disk.tableReads();
    const inThreads = after.otherThreads - before.otherThreads;
    expect(inThreads).toBeGreaterThan(perPrefix / 4);
    // A few waits tell the node that the files are not in the page cache. A long operation repeats them.
    expect(after.mainThread - before.mainThread).toBeLessThan(Math.max(perPrefix, inThreads) / 10);
    expect((await blockingReads()) - blockingBefore).toBeLessThan(perPrefix / 10);
    expect(await node.metric("kvorum_storage_background_reads_total")).toBeGreaterThan(0);
  },
);
