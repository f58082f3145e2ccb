/** Reads the state of a cluster from the admin API. @module */
import type { ApiType } from "#proto";
import type { HttpClient } from "./http.ts";

export type ShardView = ApiType<"Shard">;
export type NodeView = ApiType<"Node">;

export async function shardsOf(client: HttpClient): Promise<readonly ShardView[]> {
  const shards: ShardView[] = [];
  let query = "?limit=1000";
  for (;;) {
    const page = await client.json<{ items: ShardView[]; cursor: string | null }>(`/v1/admin/shards${query}`);
    shards.push(...page.items);
    if (page.cursor === null) return shards;
    query = `?limit=1000&cursor=${encodeURIComponent(page.cursor)}`;
  }
}

export async function nodesOf(client: HttpClient): Promise<readonly NodeView[]> {
  return (await client.json<{ items: NodeView[] }>("/v1/admin/nodes")).items;
}

/** @throws Error unless `default` has key history exactly if it should, so that no run gets it unnoticed */
export async function assertHistory(client: HttpClient, isExpected: boolean): Promise<void> {
  const { items } = await client.json<{ items: ApiType<"Keyspace">[] }>("/v1/admin/keyspaces");
  const isOn = (items.find(({ name }) => name === "default")?.history_ms ?? 0) > 0;
  if (isOn !== isExpected) throw new Error(`key history is ${isOn ? "on" : "off"}, which was not requested`);
}

/** The entries by which a follower may lag and still count as caught up. */
export interface Tolerance {
  readonly lagMax: number;
}

/**
 * While writes continue, the lags are zero together only by chance: entries are in flight, and a leader
 * defers them for one follower (ADR 62). Nodes always report a lag that crosses this bound.
 */
export const underLoad: Tolerance = { lagMax: 64 };

/** Whether every shard has a leader and all its replicas, and every follower has the leader's log. */
export function isCaughtUp(shards: readonly ShardView[], { lagMax }: Tolerance = { lagMax: 0 }): boolean {
  const isCurrent = ({ match_lag: lag, state }: ApiType<"Replica">): boolean =>
    lag === 0 || (lag !== null && lag <= lagMax && state === "follower");
  return shards.every(
    (shard) =>
      shard.health === "healthy" &&
      shard.leader !== null &&
      shard.replicas.every((replica) => isCurrent(replica) && replica.role === "voter"),
  );
}

export function leadersPerNode(shards: readonly ShardView[]): ReadonlyMap<string, number> {
  const counts = new Map<string, number>();
  for (const { leader } of shards) if (leader !== null) counts.set(leader, (counts.get(leader) ?? 0) + 1);
  return counts;
}

/** The node that leads the most shards. */
export function busiestLeader(shards: readonly ShardView[]): string {
  const [first] = [...leadersPerNode(shards)].sort((a, b) => b[1] - a[1]);
  if (first === undefined) throw new Error("no shard has a leader");
  return first[0];
}
