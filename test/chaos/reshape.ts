import { type Admin, KvorumError } from "#client";
import type { Random } from "#runtime";

export const reshapes = ["splits", "merges", "moves"] as const;
export type Reshape = (typeof reshapes)[number];

export interface Reshaped {
  readonly keyspace: string;
  /** The names of all nodes. */
  readonly nodes: readonly string[];
  readonly shardsMin: number;
  readonly shardsMax?: number;
}

/** Runs one random operation on a shard. @returns its kind, unless it was rejected or not completed */
export function reshape(admin: Admin, random: Random, target: Reshaped): Promise<Reshape | undefined> {
  return attempt(admin, random, target).catch((error: unknown) => {
    if (!KvorumError.is(error)) throw error;
    return undefined;
  });
}

async function attempt(
  admin: Admin,
  random: Random,
  { keyspace, nodes, shardsMin, shardsMax = Number.POSITIVE_INFINITY }: Reshaped,
): Promise<Reshape | undefined> {
  const shards = await admin.listShards({ keyspace });
  const shard = shards[random.below(shards.length)];
  if (shard === undefined) return undefined;
  const holders = shard.replicas.map(({ node }) => node);
  const [from, to] = [holders[random.below(holders.length)], nodes.find((name) => !holders.includes(name))];
  const next = shards.find(
    (other) => other !== shard && JSON.stringify(other.start) === JSON.stringify(shard.end),
  );
  let kind = (["splits", "merges", "merges", "moves"] as const)[random.below(4)];
  if (kind === "merges" && shards.length <= shardsMin) kind = "splits";
  else if (kind === "splits" && shards.length >= shardsMax) kind = "merges";
  let begun: { readonly operation?: string } | undefined;
  if (kind === "splits") begun = await admin.splitShard(shard.id);
  else if (kind === "merges") begun = next && (await admin.mergeShards(shard.id, { with: next.id }));
  else if (from !== undefined && to !== undefined) begun = await admin.moveReplica(shard.id, { from, to });
  if (begun?.operation === undefined) return undefined;
  const { state } = await admin.waitForOperation(begun.operation, { timeout: "30s" });
  return state === "done" ? kind : undefined;
}
