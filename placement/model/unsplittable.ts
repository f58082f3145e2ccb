import { consulKeyspace, slotsOf } from "#proto";
import type { GroupModel } from "./model.ts";

/** Whether placement never splits the shard by itself. */
export function isUnsplittable(shard: GroupModel): boolean {
  return isOneSlot(shard) || shard.keyspace?.name === consulKeyspace;
}

export function isOneSlot({ descriptor, keyspace }: GroupModel): boolean {
  if (keyspace?.partition !== "hash") return false;
  const { first, end } = slotsOf(descriptor, keyspace.slots);
  return end - first < 2;
}
