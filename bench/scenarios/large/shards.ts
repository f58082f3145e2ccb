/** Gives the default keyspace the shards that it would have after growing. @module */
import type { Kvorum } from "#client";
import { until } from "#test/support";
import { recordBytes, recordKey } from "./records.ts";

/** Shards that split at the default of 256 MiB hold between half of that and all of it. */
const shardBytes = 176 * 2 ** 20;

export function grownShardCount(records: number, valueBytes: number): number {
  return Math.ceil((records * recordBytes(valueBytes)) / shardBytes);
}

/** Splits a range keyspace of one shard, so that each shard will hold as many records. */
export async function splitEvenly({ admin }: Kvorum, records: number, shards: number): Promise<void> {
  for (let shard = 1; shard < shards; shard++) {
    const at = recordKey(Math.floor((shard * records) / shards));
    const last = (await admin.listShards({ keyspace: "default" })).find(({ end }) => end === "");
    if (last === undefined) throw new Error("the default keyspace has no last shard");
    await admin.splitShard(last.id, { at });
    await until(`shard ${last.id} has split`, async () => {
      const found = await admin.listShards({ keyspace: "default" });
      const running = await admin.listOperations({ state: "running" });
      return found.length > shard && running.length === 0 && found.every(({ leader }) => leader !== null);
    });
  }
}

/** Gives the shards' leaderships to the three nodes in turn. */
export async function spreadLeaders({ admin }: Kvorum): Promise<void> {
  const isSpread = async (): Promise<boolean> => {
    const shards = await admin.listShards({ keyspace: "default" });
    const misplaced = shards
      .map(({ id, leader }, at) => ({ id, leader, to: `n${(at % 3) + 1}` }))
      .filter(({ leader, to }) => leader !== to);
    await Promise.all(misplaced.map(({ id, to }) => admin.transferLeader(id, { to })));
    return misplaced.length === 0;
  };
  await until("the leaders are spread", isSpread, { everyMs: 250 });
}
