import { closedText, isWriteOp, openText, standbyPositionKey, standbyText, systemKeyspace } from "#proto";
import type { Failure } from "../outcome.ts";
import type { RouteCache } from "../routes/route-cache.ts";
import { unlessStale } from "../routes/staleness.ts";
import type { TxnIntent } from "../txn.ts";
import type { TxnRequest } from "../txn-request.ts";

export const standbyFailure: Failure = {
  kind: "failed",
  code: "standby",
  detail: standbyText,
  outcome: "not_applied",
  attempts: 0,
};

/** Whether the transaction is the replayer's. No request of a user can name the internal keyspace. */
export function advancesPosition({ if: [first] }: TxnRequest): boolean {
  return first?.key === standbyPositionKey && first.keyspace === systemKeyspace;
}

/** Whether a standby rejects the transaction: it may change a user's key, and is not the replayer's (R82). */
export function isForeignWrite({ txn, keyspace }: TxnIntent): boolean {
  const changesUserKey = (op: TxnRequest["then"][number]): boolean =>
    isWriteOp(op) && (op.keyspace ?? keyspace) !== systemKeyspace;
  return !advancesPosition(txn) && (txn.then.some(changesUserKey) || txn.else.some(changesUserKey));
}

export type ClosureRoutes = Pick<RouteCache, "loaded" | "isClusterClosed">;

const closedFailure: Failure = { ...standbyFailure, code: "unavailable", detail: closedText };
const openFailure: Failure = { ...standbyFailure, code: "conflict", detail: openText };

/**
 * A closed cluster serves only its rebuild, and an open one only clients (R95). The error for clients is one
 * that every release retries. A router without routes does not know the state, but reaches no shard either.
 */
export function closureFailure(routes: ClosureRoutes, isRebuild: boolean): Failure | undefined {
  if (routes.isClusterClosed === isRebuild || !routes.loaded) return undefined;
  return routes.isClusterClosed ? closedFailure : openFailure;
}

/**
 * Checked before each write of a range delete, a purge or an undo, because the cluster may have become a
 * standby (R82), or have been closed or opened (R95), since the request was admitted.
 */
export function fenceFailure(routes: RouteCache, isRebuild = false): Failure | undefined {
  return routes.isStandby ? unlessStale(routes, standbyFailure) : closureFailure(routes, isRebuild);
}
