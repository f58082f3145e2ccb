/**
 * What routers, shards and the replayer agree on about a standby (R82, ADR 52).
 * @module
 */
import type { TxnOp } from "./log/txn.ts";

/** The row of the internal keyspace that holds the replayer's position, as JSON. */
export const standbyPositionKey: Uint8Array = Buffer.from("standby/position");

/** The row that holds the replayer's last contact, as JSON. It is not a part of any transaction. */
export const standbyContactKey: Uint8Array = Buffer.from("standby/contact");

/** How often a replayer reports what it knows of the archive. */
export const standbyContactEveryMs = 2_000;

/** After this long without a contact, or without a read of the archive, its end is unknown (R94). */
export const standbySilentMs = 10_000;

/**
 * Limit of the keys and values in one transaction of the replayer. It holds the largest value, or the
 * largest body of a transaction, and its largest part still fits a message between nodes.
 */
export const standbyChangeBytesMax: number = 10 * 2 ** 20;

export const standbyText = "this cluster is a standby, and accepts no writes until it is promoted";

/** Whether a standby rejects the operation on a user's key. The end of a lease counts as an expiry. */
export function isWriteOp({ kind }: TxnOp): boolean {
  return kind !== "get" && kind !== "mark" && kind !== "evict";
}
