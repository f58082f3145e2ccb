/**
 * The limits of the stored values that a shard loads while it applies a bounded entry (R115). They are part
 * of the log's meaning: a change needs another entry format (R11).
 * @module
 */
import type { Txn } from "./txn.ts";

/** Limit of the values that one transaction loads in one shard. It bounds the time of the apply. */
export const txnLoadedBytesMax: number = 256 * 2 ** 20;
/** Limit of the stored values that one transaction writes again in one shard. It bounds the memory. */
export const txnRewrittenBytesMax: number = 64 * 2 ** 20;
/** Work that need not be atomic ends after this many loaded and rewritten bytes, and continues later. */
export const applySliceBytes: number = 8 * 2 ** 20;

/** The limit that a transaction exceeds. */
export type ApplyLimit = (typeof applyLimits)[number];
export const applyLimits = ["loaded", "rewritten"] as const;

/**
 * Whether the limits of a transaction do not apply: to the end of one lease (R62), and to a group of an undo
 * (R78). Both must be atomic, and no caller could make them smaller.
 */
export function isUnlimitedTxn({ then: ops }: Pick<Txn, "then">): boolean {
  const leases = new Set(ops.flatMap((op) => (op.kind === "evict" ? [op.lease] : [])));
  return (
    leases.size === 1 || ops.some((op) => "condition" in op && op.condition?.latestChangeMicros !== undefined)
  );
}
