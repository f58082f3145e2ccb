/**
 * An in-process Kvorum cluster for application tests: `import { startTestCluster } from "kvorum/testing"`.
 * @module
 */
import { formCluster } from "./form-cluster.ts";
import { environmentSeed, requireReal, startMsOf } from "./real-world.ts";
import { Cluster } from "./test-cluster.ts";
import type { TestCluster, TestClusterOptions } from "./types.ts";

export type { TestCluster, TestClusterOptions, TestNode } from "./types.ts";

/**
 * Starts a simulated cluster. Resolves when every shard has its replicas and a leader.
 * @throws TypeError if `nodes`, `shards`, `partition` or `startTime` is invalid
 * @throws Error if the cluster does not form within 60 s of virtual time, or `queueMicrotask` is fake
 */
export async function startTestCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  const { nodes = 3, partition = "hash", seed = environmentSeed() ?? 1, clock = "virtual" } = options;
  if (partition !== "hash" && partition !== "range")
    throw new TypeError(`partition must be "hash" or "range", not ${JSON.stringify(partition)}`);
  const { shards = partition === "hash" ? 4 : 1 } = options;
  for (const [name, count] of Object.entries({ nodes, shards }))
    if (!Number.isInteger(count) || count < 1)
      throw new TypeError(`${name} must be a positive integer, not ${JSON.stringify(count)}`);
  requireReal("queueMicrotask");
  const simulation = formCluster(seed, { nodes, shards, partition }, startMsOf(options.startTime));
  const cluster = new Cluster(seed, simulation, clock === "real");
  for (const node of cluster.nodes) await node.open();
  return cluster;
}
