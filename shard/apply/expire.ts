import { dataKey, decodeValueRow, type ExpireCommand } from "#proto";
import { expiryRow, readExpiryRow } from "../store/ttl-index.ts";
import type { Applying, ExpireApplied } from "./command.ts";
import type { ShardState } from "./shard-state.ts";

/**
 * Removes keys whose TTL has ended. Void for a key that has got another TTL since, or that another shard holds by now;
 * a row that a put has left behind goes too (R26).
 */
export function applyExpire(
  shard: ShardState,
  { keyspace, keys }: ExpireCommand,
  { tx }: Applying,
): ExpireApplied {
  let expired = 0;
  for (const { key, expiresMs } of keys) {
    if (shard.frozen !== undefined || !shard.holds(keyspace, key)) continue;
    const index = expiryRow(keyspace, key);
    const noted = tx.get("meta", index);
    // A value with a TTL has always made the row its own.
    if (noted === undefined || readExpiryRow(index, noted).expiresMs !== expiresMs) continue;
    tx.delete("meta", index);
    const row = tx.get("data", dataKey(keyspace, key));
    if (row === undefined || decodeValueRow(row).expiresMs !== expiresMs) continue;
    // Each change has a revision of its own; the first, the command's.
    if (expired > 0) shard.drawStamp(0);
    tx.delete("data", dataKey(keyspace, key));
    shard.history.gone("expire", dataKey(keyspace, key), shard.clockMicros);
    expired += 1;
  }
  return { clockMicros: shard.clockMicros, expired };
}
