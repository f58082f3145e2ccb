/**
 * Writes what cluster version 9 adds to a single node, with the release's own node and client: inherited key
 * history, a step of the clock, and a suspended watermark of idempotency records.
 * @module
 */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import type { Kvorum } from "#client";
import { type HttpClient, header } from "../support/client/http.ts";
import type { Scope } from "../support/launcher/scope.ts";
import { SteppedClocks } from "../support/launcher/stepped-clocks.ts";
import { until } from "../support/wait.ts";
import { startSingleNode } from "./single-node.ts";
import { historyMs, readSession, renewSession, sessionKey, type Version9 } from "./version-9.ts";

const dayMs = 86_400_000;
/** A step of the clock ages idempotency records only after it has lasted for 10 minutes (R113). */
const stepProofMs = 620_000;
/** Enough records for a sweep to delete some, which raises the watermark. */
const steppedWrites = 600;

/** Leaves the data directory `n1` in `folder`, with its node killed. */
export async function recordVersion9(scope: Scope, checkout: string, folder: string): Promise<Version9> {
  const release: { Kvorum: typeof Kvorum } = await import(
    pathToFileURL(join(checkout, "dist/client/mod.js")).href
  );
  const clocks = new SteppedClocks(scope.folder());
  const { cluster, client } = await startSingleNode(scope, {
    folder,
    main: join(checkout, "dist/node/main.js"),
    foundingFlags: ["--prefer-range", "--prefer-history", "--history", `${historyMs}ms`],
    ...clocks.environmentOf("n1"),
  });
  // A new client has no session, so each of its first writes gets an idempotency record.
  const connect = (aheadMs = 0): Kvorum =>
    new release.Kvorum({ url: client.url, timeout: "30s", seams: { wallMs: () => Date.now() + aheadMs } });
  const kv = connect();
  await kv.admin.changeSettings({ idempotency_keep_per_shard: 40 });
  await kv.admin.createKeyspace({ name: "stepped" });
  const increment = (aheadMs = 0) => connect(aheadMs).keyspace("stepped").increment("count");

  clocks.set(["n1"], 30 * dayMs);
  await untilDaysAhead(client, 30);
  await sleep(stepProofMs);
  for (let write = 0; write < steppedWrites; write++) await increment(30 * dayMs);
  clocks.set(["n1"], 0);
  await untilDaysAhead(client, 0);
  const { value: count } = await increment();

  const { revision } = await kv.put(sessionKey, "s".repeat(4_000), { ttl: dayMs });
  const sessions = [await readSession(kv, revision)];
  for (const days of [2, 3]) sessions.push(await renewSession(kv, days * dayMs));
  await cluster.member("n1").kill();
  return { recordedAtMs: Date.now(), sessions, count };
}

function untilDaysAhead(client: HttpClient, days: number): Promise<unknown> {
  return until("the node follows the step", async () => {
    const date = header(await client.call("GET", "/v1/admin/nodes"), "date") ?? "";
    return Math.round((Date.parse(date) - Date.now()) / dayMs) === days;
  });
}
