/**
 * Writes what cluster version 10 adds to a single node, with the release's own node and client: the budget of
 * key history, a purge beside a snapshot and a watch, callers' idempotency keys, and a JSON counter.
 * @module
 */
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { Kvorum } from "#client";
import type { Scope } from "../support/launcher/scope.ts";
import { startSingleNode } from "./single-node.ts";
import {
  balanceKey,
  foundingFlags,
  keptKey,
  pay,
  purgedKey,
  type Version10,
  visit,
  visitsKey,
} from "./version-10.ts";

/** Leaves the data directory `n1` in `folder`, with its node killed. */
export async function recordVersion10(scope: Scope, checkout: string, folder: string): Promise<Version10> {
  const release: { Kvorum: typeof Kvorum } = await import(
    pathToFileURL(join(checkout, "dist/client/mod.js")).href
  );
  const { cluster, client } = await startSingleNode(scope, {
    folder,
    main: join(checkout, "dist/node/main.js"),
    foundingFlags,
  });
  const kv = new release.Kvorum({ url: client.url, timeout: "30s" });

  await kv.put(balanceKey, 100);
  await pay(kv);
  await kv.put(visitsKey, 1);
  await visit(kv);

  const changes = kv.watch({ prefix: "people/" })[Symbol.asyncIterator]();
  const { value: ready } = await changes.next();
  await kv.put(purgedKey, "secret");
  await kv.put(keptKey, "public");
  const snapshot = await kv.snapshot({ ttl: "10m" });
  await kv.delete(purgedKey, { purge: true });

  const settings = await client.json<{ history_disk_percent: number }>("/v1/admin/config");
  await cluster.member("n1").kill();
  return {
    recordedAtMs: Date.now(),
    historyDiskPercent: settings.history_disk_percent,
    snapshot: snapshot.id,
    watchToken: ready.token,
  };
}
