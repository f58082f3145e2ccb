/**
 * Writes what cluster version 11 adds to two nodes, with the release's own nodes and client: callers'
 * idempotency keys, version logs, a purge, the role `backup`, a node's failures, and a rebalance with splits.
 * It also writes values through schemas.
 * @module
 */
import { randomUUIDv7 } from "node:crypto";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { Redis } from "ioredis";
import type * as Client from "#client";
import type { Kvorum } from "#client";
import { freePorts } from "#transport/testing/ports";
import type { Cluster } from "../support/launcher/cluster.ts";
import type { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";
import { send } from "./contents.ts";
import {
  keysMax,
  purgedKey,
  readOfPurged,
  readVersions,
  scriptKey,
  scriptRuns,
  startTwoNodes,
  type Version11,
} from "./version-11.ts";
import {
  abandonCall,
  boundary,
  type Callers,
  makeCall,
  methodNames,
  type RecordedCall,
  tenantPrefix,
} from "./version-11-calls.ts";
import { type RecordedValue, readValue, schemaValues, viewOfValue } from "./version-11-values.ts";

/** While it holds, a shard keeps so few records that `evictingCalls` later ones evict all earlier ones. */
const keepPerShard = 8;
const evictingCalls = 60;
/** More versions than one slice of a purge erases. */
const purgedVersions = 5_000;
const abandoned: RecordedCall = {
  method: "transaction",
  idempotencyKey: "abandoned",
  keyspace: "default",
  keys: ["abandoned"],
};

/** Leaves the data directories `n1` and `n2` in `folder`, with their nodes killed. */
export async function recordVersion11(scope: Scope, checkout: string, folder: string): Promise<Version11> {
  const release: typeof Client = await import(pathToFileURL(join(checkout, "dist/client/mod.js")).href);
  const redisPort = await freePorts(1);
  const environmentOf = (name: string) => (name === "n1" ? { KVORUM_REDIS: `127.0.0.1:${redisPort}` } : {});
  const cluster = await startTwoNodes(scope, folder, environmentOf, join(checkout, "dist/node/main.js"));
  const http = cluster.member("n1").client;
  const connect = (token?: string): Kvorum =>
    new release.Kvorum({ url: http.url, timeout: "30s", ...(token && { token }) });
  const kv = connect();
  const secrets = await configure(kv);
  const { op, outsideTransaction } = release;
  const callers = { op, outsideTransaction, http, connect, tenantSecret: secrets.tenant };

  await failOnce(cluster);
  const calls = [...(await makeEvictedCalls(kv, callers)), ...(await makeCalls(callers))];
  await abandonCall(abandoned, callers);
  const values = await writeValues(kv, release.json);
  await writeVersions(kv, callers);
  const versions = await readVersions(kv);
  await runScripts(redisPort);
  const rebalance = await startRebalance(kv);
  await cluster.killAll();
  return { recordedAtMs: Date.now(), secrets, calls, abandoned, values, versions, rebalance };
}

/** Settings, keyspaces and tokens. */
async function configure({ admin }: Kvorum): Promise<Version11["secrets"]> {
  await admin.changeSettings({ max_idempotency_keys_per_shard: keysMax });
  await split(admin, "default");
  await admin.createKeyspace({ name: "orders", partition: "hash", shards: 2 });
  for (const name of ["logged", "schemas", "bulk"]) await admin.createKeyspace({ name, partition: "range" });
  const grants = [{ role: "write", keyspace: "default", prefix: tenantPrefix }] as const;
  const tenant = await admin.createToken({ name: "tenant", grants });
  const archiver = await admin.createToken({ name: "archiver", grants: [{ role: "backup" }] });
  return { tenant: tenant.secret ?? "", archiver: archiver.secret ?? "" };
}

async function split(admin: Kvorum["admin"], keyspace: string): Promise<void> {
  const [whole] = await admin.listShards({ keyspace });
  const { operation = "" } = await admin.splitShard(whole?.id ?? 0, { at: boundary });
  const { state } = await admin.waitForOperation(operation);
  if (state !== "done") throw new Error(`the split of ${keyspace} is ${state}`);
}

/** Placement counts a restart that no stop has announced (R140). */
async function failOnce(cluster: Cluster): Promise<void> {
  await cluster.member("n2").kill();
  cluster.member("n2").start();
  await cluster.untilHealthy();
}

async function makeEvictedCalls(kv: Kvorum, callers: Callers): Promise<RecordedCall[]> {
  const callOf = (method: RecordedCall["method"], name: string): RecordedCall => ({
    method,
    idempotencyKey: `${method}-${name}`,
    keyspace: "default",
    keys: [`evicted/${method}/${name}`],
    isEvicted: true,
  });
  const methods = ["transaction", "txn", "increment", "update"] as const;
  const calls = methods.map((method) => callOf(method, "first"));
  const { idempotency_keep_per_shard: usual = 0 } = await kv.admin.getSettings();
  await kv.admin.changeSettings({ idempotency_keep_per_shard: keepPerShard });
  for (const call of calls) await makeCall(call, callers);
  let later = 0;
  await until("the first records are evicted", async () => {
    for (let i = 0; i < evictingCalls; i++) await makeCall(callOf("transaction", `${later++}`), callers);
    const repeats = ["txn", "increment"] as const;
    const results = await Promise.allSettled(repeats.map((one) => makeCall(callOf(one, "first"), callers)));
    return results.every(({ status }) => status === "rejected");
  });
  await kv.admin.changeSettings({ idempotency_keep_per_shard: usual });
  for (let i = 0; i < later; i++) await kv.delete(`evicted/transaction/${i}`);
  return calls;
}

/** Each method with both kinds of idempotency key, and the main ones in each scope. */
async function makeCalls(callers: Callers): Promise<RecordedCall[]> {
  type Shape = Omit<RecordedCall, "idempotencyKey">;
  const keyspace = "default";
  const shapes: Shape[] = methodNames.map((method) => ({ method, keyspace, keys: ["a"] }));
  for (const method of ["transaction", "txn", "POST /v1/txn", "batch"] as const) {
    shapes.push({ method, keyspace, keys: ["a", "b"] }, { method, keyspace, keys: ["a", "z"] });
    shapes.push({ method, keyspace: "orders", keys: ["a", "b", "c", "d"] });
    shapes.push({ method, keyspace, token: "tenant", keys: [`${tenantPrefix}a`] });
  }
  for (const method of ["transaction", "increment", "update"] as const) {
    shapes.push({ method, keyspace: "orders", keys: ["a"] });
    shapes.push({ method, keyspace, view: "shop/", keys: ["a"] });
    shapes.push({ method, keyspace, view: tenantPrefix, token: "tenant", keys: ["a"] });
  }
  const calls = shapes.flatMap((shape, index) =>
    [`payment-${index}`, randomUUIDv7()].map((idempotencyKey, kind): RecordedCall => {
      const [first = "", ...rest] = shape.keys.map((key) => `${key}${index}-${kind}`);
      return { ...shape, idempotencyKey, keys: [first, ...rest] };
    }),
  );
  for (const call of calls) await makeCall(call, callers);
  return calls;
}

async function writeValues(kv: Kvorum, json: typeof Client.json): Promise<Version11["values"]> {
  const values: Record<string, RecordedValue> = {};
  for (const [name, { codec, write }] of Object.entries(schemaValues(json))) {
    const raw = viewOfValue(kv, name);
    await write(raw.at("", codec), raw);
    values[name] = await readValue(kv, name, codec);
  }
  return values;
}

/** Leaves closed and open blocks in version logs that a purge has rewritten and a split has divided. */
async function writeVersions(kv: Kvorum, { op, http }: Callers): Promise<void> {
  const logged = kv.keyspace("logged");
  const write = async (label: string): Promise<void> => {
    for (let i = 0; i < 20; i++)
      for (const key of ["a", "z"]) await logged.put(key, `${label}-${i}`.padEnd(200));
    // The writes of one key in one request have a version each.
    await logged.batch([1, 2, 3].map((i) => op.put("repeated", `${label}-${i}`)));
  };
  await write("first");
  for (let i = 0; i < purgedVersions; i += 500)
    await logged.batch(Array.from({ length: 500 }, () => op.put(purgedKey, "secret")));
  const { status, body } = await send(http, readOfPurged);
  if (status !== 200) throw new Error(body);
  await logged.delete(purgedKey, { purge: true });
  await split(kv.admin, "logged");
  await write("second");
}

/** Concurrent scripts of one key share a command, which has the sizes of their commits. */
async function runScripts(port: number): Promise<void> {
  const connections = Array.from({ length: scriptRuns }, () => new Redis(port, "127.0.0.1"));
  await Promise.all(connections.map((redis) => redis.ping()));
  await Promise.all(
    connections.map((redis) => redis.eval("return redis.call('INCR', KEYS[1])", 1, scriptKey)),
  );
  for (const redis of connections) redis.disconnect();
}

/** Starts a rebalance that holds the tasks of shards which its splits have yet to create. */
async function startRebalance(kv: Kvorum): Promise<string> {
  const value = "x".repeat(30_000);
  for (let i = 0; i < 400; i++) await kv.keyspace("bulk").put(`${i}`, value);
  const plan = await until("the plan has a split", async () => {
    const planned = await kv.admin.rebalance({ split: true, dry_run: true });
    return (planned.splits?.length ?? 0) > 0 && planned;
  });
  return (await kv.admin.rebalance({ plan: plan.plan })).operation ?? "";
}
