import { dataKey, expiryOfRow, markKeepMs } from "#proto";
import type { OverlayBatch } from "#storage";
import { expiryRow, expiryValue, markIn } from "../store/ttl-index.ts";
import type { ShardState } from "./shard-state.ts";

/**
 * Marks record the modifications that leave no new revision behind: deletion, expiry and a change of the TTL (ADR 22).
 * Each of them removes the key's mark. A mark is stored in the key's expiry row, so expiry and a new TTL do so by deleting
 * or overwriting that row.
 * @module
 */

/** Marks a key at the shard's present revision. An existing mark is kept for its watchers, and prolonged. */
export function setMark(shard: ShardState, key: Uint8Array, nowMs: number, tx: OverlayBatch): void {
  const { keyspace } = shard.present;
  const row = expiryRow(keyspace, key);
  const expiresMs = expiryOfRow(tx.get("data", dataKey(keyspace, key)));
  // The row of a key with a TTL must keep that time, or the key would never expire (R26).
  const untilMs = Number.isFinite(expiresMs) ? expiresMs : nowMs + markKeepMs;
  tx.put("meta", row, expiryValue(untilMs, markOf(keyspace, key, tx) ?? shard.clockMicros));
  shard.ttls?.ttlSet(shard.group, key, untilMs);
}

export function markOf(keyspace: number, key: Uint8Array, tx: OverlayBatch): number | undefined {
  return markIn(tx.get("meta", expiryRow(keyspace, key)));
}

/** Only for a key that is left without a TTL: its expiry row is deleted with the mark. */
export function clearMark(keyspace: number, key: Uint8Array, tx: OverlayBatch): void {
  if (markOf(keyspace, key, tx) !== undefined) tx.delete("meta", expiryRow(keyspace, key));
}
