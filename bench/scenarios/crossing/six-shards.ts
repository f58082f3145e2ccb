/** Six range shards whose neighbours have different leaders, so that adjacent keys cross nodes. @module */
import type { Kvorum } from "#client";
import { invariant } from "#runtime";

const letters = ["a", "b", "c", "d", "e", "f"];
export const shardCount: number = letters.length;

/** The prefix of the keys of a shard. The numbers wrap around. */
export function prefixOf(shard: number): string {
  return `k/${letters[shard % shardCount]}/`;
}

/** Splits the one range shard of `default`, and keeps placement from changing the result. */
export async function arrangeShards({ admin }: Kvorum): Promise<void> {
  const noChanges = { split_bytes: 2 ** 40, split_qps: 10_000_000, merge_empty: false };
  await admin.changeSettings({ ...noChanges, rebalance_enabled: false });
  const nodes = (await admin.listNodes()).map(({ name }) => name);
  for (let at = 1; at < shardCount; at++) {
    const { shard } = await admin.locateKey({ key: prefixOf(at) });
    await admin.waitForOperation((await admin.splitShard(shard, { at: prefixOf(at) })).operation);
  }
  for (let at = 0; at < shardCount; at++) {
    const { shard, leader } = await admin.locateKey({ key: prefixOf(at) });
    const to = nodes[at % nodes.length];
    invariant(to !== undefined, "a cluster has nodes");
    if (leader !== to) await admin.waitForOperation((await admin.transferLeader(shard, { to })).operation);
  }
}
