/** The check that placement has acted on a hot range. @module */
import type { ApiType } from "#proto";

type Shard = Pick<ApiType<"Shard">, "id" | "end">;
type Operation = Pick<ApiType<"Operation">, "kind" | "state" | "shard" | "reason">;

/** An operation names its trigger only in its reason: the rate of the shard, or a saturated node's share. */
const loadReason = /more than split_qps|of which shard \d+ takes/;

/**
 * Whether a split by load has put a boundary between two of these keys. The shard that was split ends at the
 * first boundary of its split.
 * @param keys - in ascending order
 */
export function isSplitByLoad(
  keys: readonly string[],
  shards: readonly Shard[],
  operations: readonly Operation[],
): boolean {
  const dividesKeys = ({ end }: Shard): boolean => {
    const boundary = Buffer.from(end, "hex").toString("latin1");
    return keys.some((key) => key < boundary) && keys.some((key) => key >= boundary);
  };
  const parents = operations
    .filter(({ kind, state, reason }) => kind === "split" && state === "done" && loadReason.test(reason))
    .map(({ shard }) => shard);
  return shards.some((shard) => parents.includes(shard.id) && dividesKeys(shard));
}
