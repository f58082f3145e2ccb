/**
 * What routers, shards and the replayer agree on about a standby (R82, ADR 52).
 * @module
 */
import type { ApiType } from "./api/schemas.ts";
import type { TxnOp } from "./log/txn.ts";
import { formatTime } from "./times.ts";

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
export const standbyLoadingText =
  "this standby is loading, so its data is incomplete: repeat the request when kvorum standby shows following";
export const advancingText =
  "the archive still advances, so the primary may accept writes: stop the primary, or run kvorum standby enter there, which prints the time for --until";

/**
 * Why the promotion of a standby that is following needs force. The command and the route share it (R94).
 * @param untilMicros - the operator's statement that the primary has accepted no write after this time
 */
export function promotionObstacle(
  { position, contact, warning }: ApiType<"Standby">,
  untilMicros = 0,
): string | undefined {
  const time = position?.time ?? 0;
  const has = `the standby has the writes up to ${formatTime(time)}`;
  if (untilMicros > 0) return time < untilMicros ? `${has}, which is before until` : undefined;
  if (contact === undefined || warning !== undefined) return warning;
  const { stopped, restorable_end: end } = contact.archive;
  if (stopped !== true) return advancingText;
  return time === end ? undefined : `${has}, but the archive ends at ${formatTime(end)}`;
}

/** Whether a standby rejects the operation on a user's key. The end of a lease counts as an expiry. */
export function isWriteOp({ kind }: TxnOp): boolean {
  return kind !== "get" && kind !== "mark" && kind !== "evict";
}
