/** A purge reaches the copies of a value outside key history (R120). */
import { describe, expect, it } from "vitest";
import { type Kvorum, type KvorumError, op } from "#client";
import { startTestCluster, type TestCluster } from "./mod.ts";

const slow = { tags: ["slow"] };
const everything = { prefix: "" };

async function start(partition: "hash" | "range", nodes = 1): Promise<[TestCluster, Kvorum]> {
  const cluster = await startTestCluster({ nodes, shards: 1, partition });
  return [cluster, cluster.client()];
}

/** A plain watch and one in commit order. */
function watches(kv: Kvorum, [plain, ordered]: readonly string[] = []) {
  return [
    kv.watch(everything, { from: plain, onCompacted: "throw" }),
    kv.watch(everything, { from: ordered, onCompacted: "throw", order: "commit" }),
  ];
}

/** Starts the change logs, and returns a position for each kind of watch. */
async function positions(kv: Kvorum): Promise<string[]> {
  const tokens = [];
  for (const watch of watches(kv))
    for await (const { token } of watch) {
      tokens.push(token);
      break;
    }
  return tokens;
}

/** What new watches from these positions deliver before the key `end`. Both kinds must agree. */
async function replay(kv: Kvorum, tokens: readonly string[]): Promise<string[]> {
  const results = [];
  for (const watch of watches(kv, tokens)) {
    const lines = new Set<string>();
    try {
      for await (const event of watch) {
        for (const change of event.type === "transaction" ? event.changes : [event]) {
          if ("entry" in change) lines.add(`${change.entry.key}=${change.entry.value}`);
          else if ("key" in change) lines.add(`${change.type} ${change.key}`);
        }
        if (lines.delete("end=")) break;
      }
    } catch (error) {
      lines.add((error as KvorumError).code);
    }
    results.push([...lines].sort());
  }
  expect(results[1]).toEqual(results[0]);
  return results[0]!;
}

async function reshape(cluster: TestCluster, kv: Kvorum, kind: "split" | "merge"): Promise<void> {
  const [first, second] = await kv.admin.listShards({ keyspace: "default" });
  if (kind === "split") await kv.admin.splitShard(first!.id, { at: "c" });
  else await kv.admin.mergeShards(second!.id, { with: first!.id });
  await cluster.advance("5s");
  expect(await kv.admin.listShards({ keyspace: "default" })).toHaveLength(kind === "split" ? 2 : 1);
}

describe.each(["hash", "range"] as const)("R120: in a %s keyspace", (partition) => {
  it("a retry gets idempotency_expired in place of a purged value, also from another shard", async () => {
    const [cluster, kv] = await start(partition);
    await using _ = cluster;
    await kv.putMany([
      ["db/1", "secret"],
      ["kept", "public"],
    ]);
    const read = (key: string) => kv.txn({ then: [op.increment("a"), op.get(key)] }, { idempotencyKey: key });
    const body = JSON.stringify({ ops: [{ put: { key: "b", value: "1" } }, { get: { key: "db/1" } }] });
    const headers = { "content-type": "application/json", "idempotency-key": "batch" };
    const batch = async () =>
      (await cluster.fetch(`${cluster.nodes[0]?.url}/v1/batch`, { method: "POST", headers, body })).text();
    const count = () => kv.increment("db/count", 7, { idempotencyKey: "count" });
    const [, kept] = [await read("db/1"), await read("kept"), await count()];
    expect(await batch()).toContain("secret");
    if (partition === "range") await reshape(cluster, kv, "split");
    await kv.deleteRange({ prefix: "db/" }, { purge: true });
    const expired = { code: "idempotency_expired", outcome: "committed" };
    await expect(read("db/1")).rejects.toMatchObject(expired);
    await expect(count()).rejects.toMatchObject(expired);
    expect(await batch()).not.toContain("secret");
    if (partition === "range") await reshape(cluster, kv, "merge");
    await expect(read("db/1")).rejects.toMatchObject(expired);
    expect(await read("kept")).toEqual(kept);
    expect((await kv.get("a"))?.value).toBe("2");
  });

  it("a watch from an earlier time gets deletes in place of the purged values, and all others", async () => {
    const [cluster, kv] = await start(partition);
    await using _ = cluster;
    const tokens = await positions(kv);
    await kv.txn({ then: ["a", "db/1", "db/2", "db0", "one"].map((key) => op.put(key, "old")) });
    await kv.touch("db/1", "1h");
    await kv.deleteRange({ prefix: "db/" }, { purge: true });
    await kv.delete("one", { purge: true });
    await kv.put("db/2", "new");
    await kv.put("end", "");
    const expected = ["a=old", "db/2=new", "db0=old", "delete db/1", "delete db/2", "delete one"];
    expect(await replay(kv, tokens)).toEqual(expected);
    await cluster.nodes[0]!.kill();
    await cluster.nodes[0]!.start();
    expect(await replay(kv, tokens)).toEqual(expected);
  });

  it("an open snapshot loses the purged keys, and no others", async () => {
    const [cluster, kv] = await start(partition);
    await using _ = cluster;
    const large = Array.from({ length: 6 }, (_, i) => [`db/${i}`, "x".repeat(1_000_000)] as const);
    await kv.putMany([["a", "old"], ["one", "old"], ...large]);
    await using snapshot = await kv.snapshot();
    await kv.delete("a");
    await kv.deleteRange({ prefix: "db/" }, { purge: true });
    await kv.delete("one", { purge: true });
    expect((await snapshot.scan({}).toArray()).map(({ key }) => key)).toEqual(["a"]);
    await cluster.check();
  });
});

it("R120: a key that is written between its delete and the purge keeps its value", async () => {
  const [cluster, kv] = await start("range");
  await using _ = cluster;
  const tokens = await positions(kv);
  await kv.put("db/1", "old");
  await kv.delete("db/1");
  await kv.put("db/1", "new");
  // This cursor continues a purge after its delete.
  const url = `${cluster.nodes[0]!.url}/v1/scan?prefix=db/&purge=true&cursor=~47DEQg`;
  expect((await cluster.fetch(url, { method: "DELETE" })).status).toBe(200);
  await kv.put("end", "");
  expect(await replay(kv, tokens)).toEqual(["db/1=new", "delete db/1"]);
});

it.each([
  ["split put purge merge", ["delete db"]],
  ["split put merge purge", ["delete db"]],
  ["put purge split", ["delete db"]],
  ["put split purge", ["compacted"]],
  ["put split purge merge", ["compacted"]],
  ["put split merge purge", ["compacted"]],
])("R120: no watch gets the value after %s", slow, async (steps, expected) => {
  const [cluster, kv] = await start("range");
  await using _ = cluster;
  let tokens: string[] = [];
  for (const step of steps.split(" ")) {
    if (step === "put") {
      tokens = await positions(kv);
      await kv.put("db", "secret");
    } else if (step === "purge") await kv.delete("db", { purge: true });
    else await reshape(cluster, kv, step as "split" | "merge");
  }
  await kv.put("end", "");
  await cluster.nodes[0]!.kill();
  await cluster.nodes[0]!.start();
  expect(await replay(kv, tokens)).toEqual(expected);
});

it("R120: no replica returns the value once the purge has returned", slow, async () => {
  const [cluster, kv] = await start("range", 3);
  await using _ = cluster;
  await kv.admin.changeKeyspace("default", { history_ms: 60_000 });
  const { revision } = await kv.put("db", "secret");
  await cluster.advance("1s");
  await kv.delete("db", { purge: true });
  const reads = cluster.nodes.map(({ url }) => cluster.fetch(`${url}/v1/kv/db?at=${revision}`));
  expect((await Promise.all(reads)).map(({ status }) => status)).toEqual([404, 404, 404]);
});

it("R120: ten thousand purges end no watch that is behind them", slow, async () => {
  const [cluster, kv] = await start("range");
  await using _ = cluster;
  const tokens = await positions(kv);
  const keys = Array.from({ length: 10_000 }, (_, i) => `users/${i}`);
  await kv.putMany(["users/5000", "users/kept"].map((key) => [key, "old"]));
  for (let from = 0; from < keys.length; from += 500)
    await Promise.all(keys.slice(from, from + 500).map((key) => kv.delete(key, { purge: true })));
  await kv.put("end", "");
  expect(await replay(kv, tokens)).toEqual(["delete users/5000", "users/kept=old"]);

  // Beyond the limit of the logged purges, the values cannot be told apart.
  const long = "k".repeat(2_000);
  for (let i = 0; i < 300; i++) await kv.delete(`${long}${i}`, { purge: true });
  expect(await replay(kv, tokens)).toEqual(["compacted"]);
});
