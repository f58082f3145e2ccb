// @module-tag slow
/** A client with a single address, whose calls are slow enough to be hedged (ADR 42). */
import { expect, it } from "vitest";
import { op } from "#client";
import { startTestCluster } from "./mod.ts";

it("R22: overlapping attempts apply each write once", async () => {
  await using cluster = await startTestCluster({ nodes: 3, shards: 3 });
  let attempts = 0;
  const token = (): string => `attempt-${++attempts}`;
  const kv = cluster.client({ urls: cluster.nodes[0]!.url, timeout: "6s", token });
  const keys = ["a", "b", "c", "d"];
  for (const key of keys) await kv.put(key, "0");
  for (const node of cluster.nodes.slice(1)) await node.pause("4500ms");
  const increments = keys.map((key) => op.increment(key));
  await Promise.all([
    ...keys.map((key) => kv.increment(key)),
    kv.batch(increments),
    kv.txn({ then: increments }),
  ]);
  // Four puts, and at least two attempts for each of six calls.
  expect(attempts).toBeGreaterThanOrEqual(16);
  await cluster.advance("7s");
  expect((await kv.getMany(keys)).map((entry) => entry?.value)).toEqual(["3", "3", "3", "3"]);
  await cluster.check();
});
