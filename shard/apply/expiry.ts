import {
  commandKey,
  commandKeyspace,
  commandProgram,
  commandTag,
  dataKey,
  decodeProgram,
  expiryOfRow,
  operationTags,
  programKeys,
  type WatermarkCommand,
} from "#proto";
import type { OverlayBatch } from "#storage";
import { expiryRow } from "../store/ttl-index.ts";
import type { Applying, FloorResult } from "./command.ts";
import type { ShardState } from "./shard-state.ts";

/**
 * The expiry watermark: a key whose TTL ends at or before it is absent, whether or not its row is deleted yet (R26).
 * One entry thus expires any number of keys, identically on every replica.
 * @module
 */

/**
 * Raises the watermark, or clears it. The leader clears it after it has deleted every row that the watermark hides. The
 * command is void if a later raise or a merge may have hidden more rows since.
 */
export function applyWatermark(shard: ShardState, command: WatermarkCommand, { tx }: Applying): FloorResult {
  const { watermarkMs, frozen, present, clockMicros } = shard;
  if (frozen !== undefined) return { clockMicros };
  if (command.kind === "raise") shard.raiseWatermark(command.ms, tx);
  else if (command.ms === watermarkMs && command.version === present.epoch.version) shard.clearWatermark(tx);
  return { clockMicros };
}

/**
 * Deletes the hidden rows of a write's keys before the write runs. Its conditions then find those keys absent, and
 * watchers receive `expire` before the write's own change. Each deletion uses the current stamp and draws the next one.
 */
export function deleteHiddenRows(shard: ShardState, command: Uint8Array, tx: OverlayBatch): void {
  const keyspace = commandKeyspace(command);
  const isProgram = commandTag(command) === operationTags.program;
  const keys = isProgram ? programKeys(decodeProgram(commandProgram(command))) : [commandKey(command)];
  for (const key of keys) {
    if (!shard.holds(keyspace, key)) continue;
    const row = dataKey(keyspace, key);
    if (expiryOfRow(tx.get("data", row)) > shard.watermarkMs) continue;
    tx.delete("data", row);
    tx.delete("meta", expiryRow(keyspace, key));
    shard.history.gone("expire", row, shard.clockMicros);
    shard.drawStamp(0);
  }
}
