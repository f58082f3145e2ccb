import { expect, it } from "vitest";
import { startTestCluster } from "./mod.ts";

it("R123: a client that was given one node outlives that node", async () => {
  await using cluster = await startTestCluster({ nodes: 3, shards: 6 });
  const [given] = cluster.nodes;
  const kv = cluster.client({ urls: given!.url, discovery: true });
  const fixed = cluster.client({ urls: given!.url, timeout: "3s" });
  await kv.put("first", 1);
  await cluster.advance("1s");
  await given!.kill();
  for (let i = 0; i < 20; i++) await kv.put(`k${i}`, i);
  expect((await kv.get("first"))?.value).toBe(1);
  await expect(fixed.get("first")).rejects.toMatchObject({ code: "unavailable" });
});
