// @module-tag slow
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
  return { kv, admin, list, values, source: source!, target: target!, operation: operation! };
}

it("R10: shards that have no node in common are merged, although the source's leader has no successor", async () => {
  await using cluster = await startTestCluster({ nodes: 6, shards: 2 });
  const { admin, list, values, operation } = await beginMerge(cluster);
  await admin.waitForOperation(operation, { timeout: "1m" });
  expect(await list()).toHaveLength(1);
  expect(await values()).toEqual(keys);
});

/** Advances by seconds. A long advance would skip the time, and the current step would time out. */
async function advanceUntil(cluster: TestCluster, holds: () => Promise<boolean>): Promise<void> {
  for (let seconds = 0; !(await holds()); seconds++) {
    expect(seconds).toBeLessThan(35);
    await cluster.advance("1s");
  }
}

/** After these steps, the source is before, within and after its first joint change. */
const failures = ["placement", "source", "learner"].flatMap((role) =>
  [5, 7, 8].map((step) => ({ role, step })),
);

it.each(failures)(
  "R10: such a merge ends, and loses nothing, if the $role node loses power after step $step",
  async ({ role, step }) => {
    await using cluster = await startTestCluster({ nodes: 6, shards: 2 });
    const { kv, admin, list, values, source, target, operation } = await beginMerge(cluster);
    while ((await admin.getOperation(operation)).steps_done < step) await cluster.advance(5);
    const { replicas, leader } = await admin.getShard(source.id);
    const { placement } = await admin.getCluster();
    const learner = (replicas.findLast((replica) => replica.role === "learner") ?? replicas.at(-1))?.node;
    const name =
      role === "placement" ? placement.leader : role === "source" ? (leader ?? source.leader) : learner;
    const victim = cluster.nodes.find((node) => node.name === name)!;
    await victim.kill({ loseUnsynced: true });
    await Promise.all(keys.map((key) => kv.put(key, key)));
    await advanceUntil(cluster, async () => (await admin.getOperation(operation)).state !== "running");
    const { state, detail } = await admin.getOperation(operation);
    if (target.replicas.some(({ node }) => node === name)) {
      // A learner's promotion waits for a restart, but the freeze does not.
      expect(detail).toMatch(new RegExp(`^${name} (has stopped reporting|is unavailable)`));
    } else if (step === 5) {
      // The first change keeps only the former leader, and no other leader may remove itself.
      expect(detail).toBe("step 7 did not finish within 30 s");
    } else expect(state).toBe("done");

    await victim.start();
    await advanceUntil(cluster, async () =>
      (await list()).every((shard) => shard.replicas.map((r) => r.role).join() === "voter,voter,voter"),
    );
    expect(await values()).toEqual(keys);
    await cluster.check();
  },
);
