/**
 * Writes one example of everything that cluster version 7 adds, with the release's own node, commands and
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
import { send } from "./contents.ts";
import { readStates } from "./features.ts";
import { type SingleNode, startSingleNode } from "./single-node.ts";
import { changedSettings, postsOf, rate, type Version7, writeKeyFile } from "./version-7.ts";

/** The folders that `recordVersion7` leaves, with all nodes killed. */
export const version7Parts: readonly string[] = [
  "primary/n1",
  "standby/n1",
  "closed/n1",
  "archive",
  "backup",
];

export async function recordVersion7(scope: Scope, checkout: string, folder: string): Promise<Version7> {
  const main = join(checkout, "dist/node/main.js");
  const release: { Kvorum: typeof Kvorum } = await import(
    pathToFileURL(join(checkout, "dist/client/mod.js")).href
  );
  const start = (name: string, ...flags: string[]): Promise<SingleNode> =>
    startSingleNode(scope, { folder: join(folder, name), main, foundingFlags: ["--prefer-range", ...flags] });
  const commandsOf = ({ client }: SingleNode): Commands =>
    new Commands(scope, folder, [client.url], { main });
  const primary = await start("primary");
  const standby = await start("standby");
  const closed = await start("closed", "--start-closed");
  const kv = new release.Kvorum({ url: primary.client.url, timeout: "30s" });
  await kv.admin.changeSettings(changedSettings);
  await kv.admin.createKeyspace({ name: "ranges", history_ms: 30 * 86_400_000 });
  const { secret = "" } = await kv.admin.createToken({ name: "ada", grants: [{ role: "write" }] });

  // The collection is in a base of the archive, and the queue in its segments.
  await postsOf(kv.keyspace("ranges")).put("p1", { tags: ["raft", "rocksdb"], slugs: ["logs", "on-logs"] });
  const key = writeKeyFile(folder);
  const source = [join(folder, "archive"), ...key];
  const archiver = commandsOf(primary).start("archiver", ["backup", ...source, "--follow"]);
  const { id, by } = await until("the archive is restorable", async () => {
    const archives = await kv.admin.listArchives();
    return archives.find(({ state }) => state === "ok");
  });
  const following = ["restore", ...source, "--follow", "--with-configuration"];
  const replayer = commandsOf(standby).start("replayer", following);
  await writeQueue(kv);
  const grant = await grantOnce(primary.client);
  await commandsOf(primary).json("backup", "backup", "--consistent", ...key);

  const states = await readStates(kv);
  const standbyKv = new release.Kvorum({ url: standby.client.url, token: secret });
  await until("the standby has the token, every key and a contact", async () => {
    const { contact } = await standby.client.json<{ contact?: object }>("/v1/admin/standby");
    return contact !== undefined && isDeepStrictEqual(await readStates(standbyKv), states);
  });
  await archiver.stop();
  await replayer.kill();
  for (const { cluster } of [primary, standby, closed]) await cluster.member("n1").kill();
  return { recordedAtMs: Date.now(), secret, states, grant, archive: { id, by } };
}

/** Leaves a paused queue with a used rate, a postponed job, a schedule and jobs of several priorities. */
async function writeQueue(kv: Kvorum): Promise<void> {
  const reports = kv.queue("reports");
  await reports.add("postponed", { id: "postponed" });
  const stop = new AbortController();
  const working = reports.work((job) => job.postpone("1d"), { signal: stop.signal, rate });
  await until("the job is postponed", async () => (await reports.counts()).delayed === 1);
  stop.abort();
  await working;
  await reports.pause();
  await reports.schedule("digest", "digest", { every: "365d", priority: 3 });
  for (const priority of [-2, -1, 0, 5]) await reports.add(priority, { priority });
}

async function grantOnce(client: HttpClient): Promise<Version7["grant"]> {
  const time = Date.now().toString(16).padStart(12, "0");
  const uuid = `${time.slice(0, 8)}-${time.slice(8)}-7000-8000-000000000001`;
  const headers = { "content-type": "application/json", "idempotency-key": uuid };
  const request = { method: "POST", path: "/v1/leases", headers, body: '{"ttl":"1h"}' };
  const response = await send(client, request);
  if (response.status !== 201) throw new Error(`${request.path}: ${response.body}`);
  return { request, response };
}
