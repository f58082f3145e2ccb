// @module-tag slow
/** Operations in pages meet a lost response and then an outage that outlasts the client's timeout (R138). */
import { expect, it } from "vitest";
import { Kvorum } from "#client";
import { startTestCluster } from "./mod.ts";
import type { Cluster } from "./test-cluster.ts";

const keys = Array.from({ length: 1_500 }, (_, i) => `${i}`).sort();

/** A client that loses the second response to `method`, after which the shards lack a quorum for 15 s. */
function troubledClient(cluster: Cluster, method: string): { kv: Kvorum; outages: Promise<void>[] } {
  const outages: Promise<void>[] = [];
  let responses = 0;
  const outage = async (): Promise<void> => {
    const leader = await cluster.leaderOf("v/0");
    const lost = [leader, ...cluster.nodes.filter((node) => node !== leader).slice(0, 1)];
    for (const node of lost) await node.kill();
    const restart = async (): Promise<void> => {
      await cluster.advance("15s");
      for (const node of lost) await node.start();
    };
    outages.push(restart());
  };
  const kv = new Kvorum({
    ...cluster.clientSeams(),
    urls: cluster.nodes.map(({ url }) => url),
    async fetch(url, init) {
      const isPage = init.method === method && url.includes("/scan?");
      // A short limit divides a small delete into pages.
      const isShort = isPage && method === "DELETE" && responses < 2;
      const response = await cluster.fetch(isShort ? url.replace(/timeout=\d+/, "timeout=60") : url, init);
      if (!isPage || ++responses !== 2) return response;
      await outage();
      throw new TypeError("terminated");
    },
  });
  return { kv, outages };
}

it.each([
  { partition: "range", shards: 1 },
  { partition: "hash", shards: 2 },
] as const)(
  "R138: a scan and a range delete of a $partition keyspace finish, with true counts",
  async (layout) => {
    await using cluster = (await startTestCluster({ nodes: 3, ...layout })) as Cluster;
    const writer = cluster.client();
    await writer.put("w", "outside");
    await writer.at("v/").putMany(keys.map((key) => [key, key]));

    const reader = troubledClient(cluster, "GET");
    await using snapshot = await reader.kv.snapshot();
    const entries = await snapshot.at("v/").scan({}).toArray();
    expect(entries.map(({ key }) => key)).toEqual(keys);
    expect(await Promise.all(reader.outages)).toHaveLength(1);

    const deleter = troubledClient(cluster, "DELETE");
    const heal = cluster.network({ delay: 3 });
    expect(await deleter.kv.at("v/").deleteRange({ all: true })).toEqual({ deleted: keys.length });
    expect(await Promise.all(deleter.outages)).toHaveLength(1);
    heal();
    expect(await writer.count({})).toBe(1);
    await cluster.check();
  },
);
