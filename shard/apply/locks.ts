import type { DecodedWrite } from "#proto";
import type { OverlayBatch } from "#storage";
import type { Effect } from "../dedup/sessions/effect.ts";
import { accessOf, isOutdated } from "../transactions/access.ts";
import type { ShardState } from "./shard-state.ts";

/**
 * How a command relates to the shard's locks (R44).
 * - `free`: no lock is in its way.
 * - `locked`: it must not run.
 * - `outdated`: a lock is in its way, but its conditions certainly fail. It may report that, and must change
 *   no row.
 */
export type LockStatus = "free" | "locked" | "outdated";

export function lockStatus(shard: ShardState, write: DecodedWrite, tx: OverlayBatch): LockStatus {
  const { locks } = shard.transactions;
  const access = locks.size === 0 ? undefined : accessOf(write);
  if (access === undefined) return "free";
  const holder = locks.conflict(access.footprint, shard.watermarkMs, ({ txnId }) => txnId !== access.txnId);
  if (holder === undefined) return "free";
  return isOutdated(access, tx, shard) ? "outdated" : "locked";
}

/** Recorded for the sequence number and never under an idempotency key, so that a retry can run (R51). */
export function lockedEffect(shard: ShardState): Effect {
  return { kind: "locked", revision: shard.clockMicros };
}

/** The reason why the keys cannot change shards now, if any: they would leave their locks behind (R53). */
export function lockedReason({ transactions }: ShardState): string | undefined {
  return transactions.locks.size === 0 ? undefined : "transactions hold locks in the shard";
}
