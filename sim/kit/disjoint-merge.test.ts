import { expect, it } from "vitest";
import { startTestCluster, type TestCluster } from "./mod.ts";

const keys = Array.from({ length: 20 }, (_, i) => `k${i}`);

/** Starts the merge of two shards that have no node in common. */
async function beginMerge(cluster: TestCluster) {
  const kv = cluster.client();
  const { admin } = kv;
  await Promise.all(keys.map((key) => kv.put(key, key)));
  const list = () => admin.listShards({ keyspace: "default" });
  const [target, source] = await list();
  const nodes = [target!, source!].flatMap(({ replicas }) => replicas.map(({ node }) => node));
  expect(new Set(nodes).size).toBe(6);
  const { operation } = await admin.mergeShards(target!.id, { with: source!.id });
  const values = async () => (await kv.getMany(keys)).map((entry) => entry?.value);
  return { kv, admin, list, values, source: source!, operation: operation! };
}

it("R10: shards that have no node in common are merged, although the source's leader has no successor", async () => {
  await using cluster = await startTestCluster({ nodes: 6, shards: 2 });
  const { admin, list, values, operation } = await beginMerge(cluster);
  await admin.waitForOperation(operation, { timeout: "1m" });
  expect(await list()).toHaveLength(1);
  expect(await values()).toEqual(keys);
});

/** After these steps, the source is before, within and after its first joint change. */
const failures = ["placement", "source", "learner"].flatMap((role) =>
  [5, 7, 8].map((step) => ({ role, step })),
);

it.each(failures)(
  "R10: such a merge ends, and loses nothing, if the $role node loses power after step $step",
  { tags: ["slow"] },
  async ({ role, step }) => {
    await using cluster = await startTestCluster({ nodes: 6, shards: 2 });
    const { kv, admin, list, values, source, operation } = await beginMerge(cluster);
    while ((await admin.getOperation(operation)).steps_done < step) await cluster.advance(5);
    const { replicas, leader } = await admin.getShard(source.id);
    const { placement } = await admin.getCluster();
    const learner = (replicas.findLast((replica) => replica.role === "learner") ?? replicas.at(-1))?.node;
    const name =
      role === "placement" ? placement.leader : role === "source" ? (leader ?? source.leader) : learner;
    const victim = cluster.nodes.find((node) => node.name === name)!;
    await victim.kill({ loseUnsynced: true });
    await Promise.all(keys.map((key) => kv.put(key, key)));
    // A long advance would skip the time, and the current step would time out.
    const advance = async (seconds: number) => {
      for (let i = 0; i < seconds; i++) await cluster.advance("1s");
    };
    await advance(10);
    await victim.start();
    await advance(35);

    // A change that promotes a node of the target waits for its return. The freeze does not, and fails.
    const { state, detail } = await admin.getOperation(operation);
    expect(detail ?? state).toMatch(role === "source" ? /^done$/ : /^done$|a merge needs every replica/);
    for (const shard of await list())
      expect(shard.replicas.map((replica) => replica.role)).toEqual(["voter", "voter", "voter"]);
    expect(await values()).toEqual(keys);
    await cluster.check();
  },
);
