import { expect, it } from "vitest";
import { startTestCluster } from "../../kit/mod.ts";

it("R144: a snapshot opens with a round trip of 320 ms, under the client's defaults", async () => {
  await using cluster = await startTestCluster({ shards: 3 });
  const kv = cluster.client();
  await kv.put("a", 1);
  cluster.network({ delay: 160 });
  await using snapshot = await kv.snapshot();
  expect(await snapshot.get("a")).toMatchObject({ value: 1 });
});

it("R144: a snapshot that has too little time names the limit that it exceeded", async () => {
  await using cluster = await startTestCluster({ shards: 3 });
  const kv = cluster.client({ retry: false });
  cluster.network({ delay: 160 });
  await expect(kv.snapshot({ timeout: "2s" })).rejects.toThrow(
    /within the timeout of 1800 ms: .*\(the pause of the shards exceeded its limit of 500 ms\)/,
  );
});

it("R144: a lease with keys in several shards is revoked with a round trip of 700 ms", async () => {
  await using cluster = await startTestCluster({ shards: 3 });
  const kv = cluster.client();
  const lease = await kv.lease({ ttl: "1h" });
  for (const key of "abcdef") await kv.put(key, 1, { lease: lease.id });
  cluster.network({ delay: 350 });
  await lease.revoke({ timeout: "20s" });
  expect(await kv.scan({}).toArray()).toEqual([]);
});
