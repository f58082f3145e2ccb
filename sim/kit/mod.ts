/**
 * An in-process Kvorum cluster for application tests: `import { startTestCluster } from "kvorum/testing"`.
 * @module
 */
import { parseDuration } from "#client/shared";
import { firstHistory, firstLayout, type Layout } from "#node/config";
import { historyMsMax, historyMsMin } from "#proto";
import { formCluster } from "./form-cluster.ts";
import { environmentSeed, requireReal, startMsOf } from "./real-world.ts";
import { Cluster } from "./test-cluster.ts";
import type { TestCluster, TestClusterOptions } from "./types.ts";

export type { TestCluster, TestClusterOptions, TestNode } from "./types.ts";

/**
 * Starts a simulated cluster. Resolves when every shard has its replicas and a leader.
 * @throws TypeError if `nodes`, `shards`, `partition`, `history` or `startTime` is invalid
 * @throws Error if the cluster does not form within 60 s of virtual time, or `queueMicrotask` is fake
 */
export async function startTestCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  const { nodes = 3, seed = environmentSeed() ?? 1, clock = "virtual" } = options;
  const layout = layoutOf(options);
  const history = firstHistory({ historyMs: historyMsOf(options) });
  for (const [name, count] of Object.entries({ nodes, shards: layout.shards }))
    if (!Number.isInteger(count) || count < 1)
      throw new TypeError(`${name} must be a positive integer, not ${JSON.stringify(count)}`);
  requireReal("queueMicrotask");
  const simulation = formCluster(seed, { nodes, ...layout, history }, startMsOf(options.startTime));
  const cluster = new Cluster(seed, simulation, clock === "real");
  for (const node of cluster.nodes) await node.open();
  return cluster;
}

/** A named kind has fewer shards than in a real cluster, because each shard adds to the time of a test. */
const shardsOfKind = { hash: 4, range: 1 } as const;

function layoutOf({ partition, shards }: TestClusterOptions): Layout {
  if (partition === undefined) return firstLayout({ shards });
  if (partition !== "hash" && partition !== "range")
    throw new TypeError(`partition must be "hash" or "range", not ${JSON.stringify(partition)}`);
  return firstLayout({ partition, shards: shards ?? shardsOfKind[partition] });
}

function historyMsOf({ history }: TestClusterOptions): number | undefined {
  if (history === undefined) return undefined;
  if (history === "off") return 0;
  const ms = parseDuration(`${history}`);
  if (Number.isInteger(ms) && ms >= historyMsMin && ms <= historyMsMax) return ms;
  throw new TypeError(`history must be a duration from 1s to 365d, or "off", not ${JSON.stringify(history)}`);
}
