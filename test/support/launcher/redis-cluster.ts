import { freePorts } from "#transport/testing/ports";
import { Cluster, type ClusterOptions, type Member } from "./cluster.ts";

export interface RedisCluster {
  readonly cluster: Cluster;
  /** The Redis port of each node, on the loopback address. */
  readonly ports: readonly number[];
}

/** Starts three nodes that all serve the Redis protocol. */
export async function startRedisCluster(
  options: Pick<ClusterOptions, "folder" | "defer" | "main">,
  environment: Readonly<Record<string, string>> = {},
): Promise<RedisCluster> {
  const first = await freePorts(3);
  const portOf = (name: string): number => first + Number(name.slice(1)) - 1;
  const cluster = await Cluster.startHealthy({
    ...options,
    shards: 4,
    environmentOf: (name) => ({ environment: { ...environment, KVORUM_REDIS: `127.0.0.1:${portOf(name)}` } }),
  });
  return { cluster, ports: cluster.members.map(({ name }) => portOf(name)) };
}

/** The node that leads the shard of a key. */
export async function leaderOf(cluster: Cluster, key: string): Promise<Member> {
  const path = `/v1/kv/${encodeURIComponent(key)}`;
  const { headers } = await cluster.member("n1").client.call("GET", path);
  const shard = (await cluster.shards()).find(({ id }) => `${id}` === headers["kvorum-shard"]);
  return cluster.member(shard?.leader ?? "");
}
