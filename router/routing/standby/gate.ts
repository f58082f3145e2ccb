import { isWriteOp, standbyPositionKey, standbyText, systemKeyspace } from "#proto";
import type { Failure } from "../outcome.ts";
import type { TxnRequest } from "../transactions/request.ts";
import type { TxnIntent } from "../txn.ts";

export const standbyFailure: Failure = {
  kind: "failed",
  code: "standby",
  detail: standbyText,
  outcome: "not_applied",
  attempts: 0,
};

/** Whether the transaction is the follower's. No request of a user can name the internal keyspace. */
export function advancesPosition({ if: [first] }: TxnRequest): boolean {
  return first?.key === standbyPositionKey && first.keyspace === systemKeyspace;
}

/** Whether a standby rejects the transaction: it may change a user's key, and is not the follower's (R82). */
export function isForeignWrite({ txn, keyspace }: TxnIntent): boolean {
  const changesUserKey = (op: TxnRequest["then"][number]): boolean =>
    isWriteOp(op) && (op.keyspace ?? keyspace) !== systemKeyspace;
  return !advancesPosition(txn) && (txn.then.some(changesUserKey) || txn.else.some(changesUserKey));
}
