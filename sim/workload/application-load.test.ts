// @module-tag slow
import { expect, it } from "vitest";
import { startTestCluster } from "../kit/mod.ts";
import { ApplicationLoad } from "./application-load.ts";

it("counts the bytes that it has written and the calls that have failed", async () => {
  await using cluster = await startTestCluster({ nodes: 1, partition: "range" });
  const kv = cluster.client();
  const load = new ApplicationLoad(kv, { seed: 1, valueBytes: 1_001, users: 2, sessionTtlMs: 60_000 });
  const stop = new AbortController();
  const working = load.work(stop.signal);
  await Promise.all([load.round(), load.round(), load.round()]);
  while (load.backlog > 0) await cluster.advance(50);
  stop.abort();
  await working;
  expect(load.firstErrors).toEqual([]);
  expect(load.writtenBytes).toBeGreaterThan(10_000);
  await kv.admin.changeSettings({ max_value_bytes: 1_000 });
  await cluster.advance("2s");
  await load.run("record");
  expect(load.failedCalls).toBe(1);
});
