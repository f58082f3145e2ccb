import { hexOf, inRange, type ShardDescriptor } from "#proto";
import { Violation } from "../violation.ts";

/**
 * A shard changes only the keys of its range (R6). All shards of a node share one store, so a write to
 * another shard's key is readable, and clients would rarely notice it.
 * @param changed - encoded keys
 */
export function checkOwnKeys(
  changed: readonly Uint8Array[],
  { id, start, end }: Pick<ShardDescriptor, "id" | "start" | "end">,
): void {
  const key = changed.find((other) => !inRange(other, start, end));
  if (key !== undefined)
    throw new Violation("shards change their own keys", `shard ${id} changed ${hexOf(key)} (R6)`);
}
