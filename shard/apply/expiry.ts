import type { ExpireCommand, WatermarkCommand } from "#proto";
import { keyFootprint } from "../transactions/footprint.ts";
import type { ApplyContext, ClockResult, ExpireApplied } from "./command.ts";
import { chargeDeletions } from "./cost.ts";
import type { ShardState } from "./shard-state.ts";
import { TxnEvaluator } from "./txn.ts";

/**
 * Deletes keys whose TTL has ended (R26). Skips keys that are locked (R44), belong to another shard or exceed
 * a slice (R115). The leader finds them in the TTL index again.
 */
export function applyExpire(
  shard: ShardState,
  { keyspace, keys }: ExpireCommand,
  { tx, stampMicros }: ApplyContext,
): ExpireApplied {
  const held =
    shard.frozen === undefined
      ? keys.filter(({ key }) => shard.holds(keyspace, key) && !isLocked(shard, key))
      : [];
  const expired = new TxnEvaluator(shard, keyspace, tx, stampMicros).deleteExpired(
    chargeDeletions(shard, held, tx),
  );
  return { clockMicros: shard.clockMicros, expired };
}

/** Whether a transaction holds any lock on the key, or on a range around it. */
export function isLocked({ transactions: { locks } }: ShardState, key: Uint8Array): boolean {
  return locks.size > 0 && locks.conflict(keyFootprint(key, "write"), 0) !== undefined;
}

/**
 * Raises or clears the expiry watermark. A key whose TTL ends at or before the watermark is absent even while
 * its row exists, so one entry expires any number of keys, identically on every replica (R26).
 *
 * The leader clears the watermark after it has deleted every hidden row. That command is void if a later
 * raise or a merge may have hidden more rows since.
 */
export function applyWatermark(
  shard: ShardState,
  command: WatermarkCommand,
  { tx }: ApplyContext,
): ClockResult {
  const { watermarkMs, frozen, currentDescriptor, clockMicros } = shard;
  if (frozen !== undefined) return { clockMicros };
  if (command.kind === "raise") shard.raiseWatermark(command.ms, tx);
  else if (command.ms === watermarkMs && command.version === currentDescriptor.epoch.version)
    shard.clearWatermark(tx);
  return { clockMicros };
}
