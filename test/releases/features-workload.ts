/**
 * Writes one example of everything that cluster version 6 adds, with the release's own node, commands and
 * client.
 * @module
 */
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { isDeepStrictEqual } from "node:util";
import type { Kvorum } from "#client";
import type { HttpClient } from "../support/client/http.ts";
import { Commands } from "../support/launcher/commands.ts";
import type { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";
import { type Request, send } from "./contents.ts";
import {
  documents,
  type Features,
  featureKeyspaces,
  mailsOf,
  type RecordedWatch,
  readChanges,
  readResponses,
  readStates,
  usersOf,
} from "./features.ts";
import { type SingleNode, startSingleNode } from "./single-node.ts";

const json = { "content-type": "application/json" };
const historyMs = 30 * 86_400_000;
/** More than one slice of a range delete (R90). */
const bulkKeys = 250;
/** The changes of `writeAfterTokens` in each keyspace. */
const watchedChanges = 7;

/** Leaves the folders `primary`, `archive` and `standby` in `folder`, with both nodes killed. */
export async function recordFeatures(scope: Scope, checkout: string, folder: string): Promise<Features> {
  const main = join(checkout, "dist/node/main.js");
  const release: { Kvorum: typeof Kvorum } = await import(
    pathToFileURL(join(checkout, "dist/client/mod.js")).href
  );
  const primary = await startSingleNode(scope, { folder: join(folder, "primary"), main });
  const standby = await startSingleNode(scope, { folder: join(folder, "standby"), main });
  const { client } = primary;
  const admin = new release.Kvorum({ url: client.url, timeout: "30s" });
  const secrets = await configure(admin);
  const kv = new release.Kvorum({ url: client.url, timeout: "30s", token: secrets.current });
  const views = featureKeyspaces.map((keyspace) => kv.keyspace(keyspace));

  const commands = new Commands(scope, folder, [client.url], { main });
  const backup = commands.start("backup", ["backup", join(folder, "archive"), "--follow"]);
  await commands.untilArchived("archive", Date.now() * 1_000);
  const standbyCommands = new Commands(scope, folder, [standby.client.url], { main });
  const follower = standbyCommands.start("follower", ["restore", join(folder, "archive"), "--follow"]);

  for (const view of views) await writeDocuments(view);
  const past = { micros: await nowMicros(kv), states: await readStates(kv) };
  for (const view of views) await view.deleteRange({ prefix: "docs/bulk/" });
  for (const keyspace of featureKeyspaces) await admin.keyspace(keyspace).delete("purged", { purge: true });
  await until("the audit log has every outcome", async () => {
    const records = await admin.admin.listAudit();
    return records.every(({ outcome }) => outcome !== "started");
  });
  await restart(primary);

  const tokens = await openWatches(kv);
  await reshape(admin);
  const snapshot = await create(client, "/v1/snapshots", { keyspaces: featureKeyspaces, ttl: "1h" });
  for (const view of views) await writeAfterTokens(view);
  const watches: RecordedWatch[] = [];
  for (const watch of tokens)
    watches.push({ ...watch, changes: await readChanges(kv, watch, watchedChanges) });
  for (const view of views) await writeCollection(view);
  for (const view of views) await writeQueue(view);
  await fillKeyspace(admin);
  const held = await create(client, "/v1/leases", { ttl: "1h" }, secrets.current);
  const idempotent = await writeOnce(client, held);

  const states = await readStates(kv);
  const standbyKv = new release.Kvorum(standby.client.url);
  await until("the standby has every key", async () =>
    isDeepStrictEqual(await readStates(standbyKv), states),
  );
  await backup.stop();
  await follower.kill();
  await standby.cluster.member("n1").kill();

  const responses = await readResponses(client, pathsOf(past.micros, snapshot, held));
  const abandoned = await create(client, "/v1/leases", { ttl: "5s" }, secrets.current);
  for (const key of ["a", "b"]) await kv.keyspace("expiring").put(key, key, { lease: abandoned });
  await primary.cluster.member("n1").kill();
  const leases = { held, abandoned };
  return { recordedAtMs: Date.now(), responses, idempotent, secrets, leases, past, states, watches };
}

/** Keyspaces, settings and tokens. */
async function configure({ admin }: Kvorum): Promise<Features["secrets"]> {
  await admin.changeSettings({ max_leases_per_token: 2, audit_keep_records: 5_000, sharing_enabled: false });
  await admin.changeKeyspace("default", { history_ms: historyMs });
  await admin.createKeyspace({ name: "ranges", partition: "range", history_ms: historyMs });
  await admin.createKeyspace({ name: "limited", partition: "range", max_bytes: 1024 });
  await admin.createKeyspace({ name: "expiring", shards: 2 });
  const limits = { ttl: "90d", requests_per_s: 100_000, bytes_per_s: 2 ** 30 };
  const replaced = await admin.createToken({ name: "ada", grants: [{ role: "write" }], ...limits });
  const current = await admin.rotateToken("ada", { overlap: "1h" });
  const grants = [{ role: "read", keyspace: "ranges", prefix: documents.prefix }] as const;
  const reader = await admin.createToken({ name: "reader", grants });
  const revoked = await admin.createToken({ name: "revoked", grants });
  await admin.revokeToken("revoked");
  const secretOf = ({ secret = "" }): string => secret;
  return {
    replaced: secretOf(replaced),
    current: secretOf(current),
    reader: secretOf(reader),
    revoked: secretOf(revoked),
  };
}

/** Versions of every type, of single writes and of a transaction. */
async function writeDocuments(kv: Kvorum): Promise<void> {
  await kv.put("docs/expired", "brief", { ttl: "1s" });
  await kv.putMany(Array.from({ length: bulkKeys }, (_, i) => [`docs/bulk/${i}`, i]));
  for (const value of ["first", "second"]) for (const key of ["docs/a", "purged"]) await kv.put(key, value);
  await kv.put("docs/deleted", "gone");
  await kv.delete("docs/deleted");
  await kv.transaction((tx) => {
    for (const name of "mnyz") tx.put(`docs/${name}`, { name });
  });
  await until("the expiry has a version", async () => {
    const versions = await kv.history("docs/expired").toArray();
    return versions.some(({ type }) => type === "expire");
  });
}

/** A commit time after all earlier writes, and before all later ones. */
async function nowMicros(kv: Kvorum): Promise<number> {
  const micros = Date.now() * 1_000 + 1_000;
  await until("the time has passed", () => Date.now() * 1_000 > micros);
  for (const keyspace of featureKeyspaces) await kv.keyspace(keyspace).count({}, { at: micros });
  return micros;
}

/** After a crash, earlier rows are in RocksDB, and later ones in the journal. */
async function restart({ cluster }: SingleNode): Promise<void> {
  await cluster.member("n1").kill();
  cluster.member("n1").start();
  await cluster.untilHealthy();
}

async function openWatches(kv: Kvorum): Promise<Omit<RecordedWatch, "changes">[]> {
  const opened = [];
  for (const keyspace of featureKeyspaces) {
    const view = kv.keyspace(keyspace);
    for (const isOrdered of [false, true]) {
      for await (const { token } of isOrdered
        ? view.watch(documents, { order: "commit" })
        : view.watch(documents)) {
        opened.push({ keyspace, isOrdered, token });
        break;
      }
    }
  }
  return opened;
}

/** Splits and merges shards that have versions and change logs. */
async function reshape({ admin }: Kvorum): Promise<void> {
  const [whole] = await admin.listShards({ keyspace: "ranges" });
  const [left, right] = await admin.listShards({ keyspace: "default" });
  if (whole === undefined || left === undefined || right === undefined) throw new Error("shards are missing");
  const finish = async ({ operation = "" }): Promise<void> => {
    const { state } = await admin.waitForOperation(operation);
    if (state !== "done") throw new Error(`operation ${operation} is ${state}`);
  };
  await finish(await admin.splitShard(whole.id, { at: "docs/n" }));
  await finish(await admin.mergeShards(left.id, { with: right.id }));
  await finish(await admin.splitShard(left.id));
}

async function writeAfterTokens(kv: Kvorum): Promise<void> {
  await kv.put("docs/a", "third");
  await kv.transaction((tx) => {
    for (const name of "bmyx") tx.put(`docs/${name}`, "together");
  });
  await kv.delete("docs/z");
  await kv.put("docs/b", "last");
}

async function writeCollection(kv: Kvorum): Promise<void> {
  const users = usersOf(kv);
  await users.put("ada", { email: "ada@example.com", age: 36 });
  await users.put("bob", { email: "bob@example.com", age: 17 });
  await users.put("bob", { email: "robert@example.com", age: 18 });
  await users.put("eve", { email: "eve@example.com", age: 50 });
  await users.delete("eve");
  // The index gets its second generation.
  await users.dropIndex("age");
  await users.buildIndex("age");
}

/** Leaves one job that is named after each state. */
async function writeQueue(kv: Kvorum): Promise<void> {
  const mails = mailsOf(kv);
  await mails.add("failed", { id: "failed", attempts: 1 });
  await mails.add("active", { id: "active" });
  const stop = new AbortController();
  const options = { signal: stop.signal, ttl: "1h", concurrency: 2, onError: () => {} } as const;
  // The queue stores the stack, and a real one names the directories of the recording machine.
  const error = Object.assign(new Error("no route"), { stack: "Error: no route\n    at send (mail.js:1:1)" });
  void mails.work(({ id }) => (id === "failed" ? Promise.reject(error) : new Promise(() => {})), options);
  await until("the worker has taken both jobs", async () => {
    const { active, failed } = await mails.counts();
    return active === 1 && failed === 1;
  });
  stop.abort();
  await mails.add("waiting", { id: "waiting" });
  await mails.add("delayed", { id: "delayed", delay: "1h" });
}

async function fillKeyspace(kv: Kvorum): Promise<void> {
  await kv.keyspace("limited").put("large", "x".repeat(4_000));
  await until("the keyspace is full", async () => {
    const keyspaces = await kv.admin.listKeyspaces();
    return keyspaces.some(({ full }) => full === true);
  });
}

/** A large result (R69), and one idempotency key for two keys of a lease, which needs a derived key (R70). */
async function writeOnce(client: HttpClient, lease: string): Promise<Features["idempotent"]> {
  const then = [{ put: { key: "large", value: "x".repeat(2_000) } }, { get: { key: "large" } }];
  const headers = { ...json, "idempotency-key": "large" };
  const requests: Request[] = [
    { method: "POST", path: "/v1/txn", headers, body: JSON.stringify({ then }) },
    ...featureKeyspaces.map((keyspace) => ({
      method: "PUT",
      path: `/v1/ks/${keyspace}/kv/held?lease=${lease}`,
      headers: { "idempotency-key": "shared" },
      body: "held",
    })),
  ];
  const recorded = [];
  for (const request of requests) {
    const response = await send(client, request);
    if (response.status !== 200) throw new Error(`${request.path}: ${response.body}`);
    recorded.push({ request, response });
  }
  return recorded;
}

function pathsOf(pastMicros: number, snapshot: string, lease: string): string[] {
  const ofKeyspaces = featureKeyspaces.flatMap((keyspace) =>
    [
      ...["docs/a", "docs/b", "docs/z", "docs/deleted", "docs/expired", "docs/bulk/7", "purged"].map(
        (key) => `history?key=${key}`,
      ),
      `count?prefix=docs/&at=${pastMicros}`,
      `scan?start=docs/c&end=docs0&at=${pastMicros}`,
      `scan?prefix=docs/&snapshot=${snapshot}`,
    ].map((path) => `/v1/ks/${keyspace}/${path}`),
  );
  const ofCluster = ["keyspaces", "config", "tokens", "audit", "snapshots"].map(
    (name) => `/v1/admin/${name}`,
  );
  return [...ofKeyspaces, ...ofCluster, `/v1/leases/${lease}`];
}

/** Creates a lease or a snapshot that no client renews. @returns its id */
async function create(client: HttpClient, path: string, fields: object, token?: string): Promise<string> {
  const headers = token === undefined ? json : { ...json, authorization: `Bearer ${token}` };
  const { status, body } = await send(client, {
    method: "POST",
    path,
    headers,
    body: JSON.stringify(fields),
  });
  if (status !== 201) throw new Error(`${path}: ${body}`);
  return (JSON.parse(body) as { id: string }).id;
}
