import {
  type ApplyLimit,
  type Attribution,
  type ClientWrite,
  carriedBytes,
  hasBasicEncoding,
  type IdempotencyRejection,
  type PlainOperation,
  type Txn,
  txnItems,
  txnKeys,
  txnLoadedBytesMax,
  txnRewrittenBytesMax,
} from "#proto";
import type { Requested } from "./calls/in-flight.ts";
import type { Failure } from "./outcome.ts";
import type { RouteCache } from "./routes/route-cache.ts";
import { encodedIn, type KeyspaceRoutes } from "./routes/route-map.ts";
import type { TxnRequest } from "./txn-request.ts";

export interface SessionWrite extends ClientWrite {
  /**
   * The session records the write whatever its keys are. All attempts of a write agree on this, so they look
   * for its record in one place (R59).
   */
  readonly coversAnyKeys?: boolean | undefined;
}

/** A caller's idempotency key, and whose it is. It commits at most once in its keyspace and view (R70). */
export interface KeyOwner {
  readonly key: string;
  /** The prefix of the caller's view. */
  readonly view: Uint8Array;
  /** One or two names of the tenant. A request shares the key with those that have one of these names. */
  readonly tenants: readonly string[];
  /** The key as cluster version 11 records it, and the name of that key and its owner there. */
  readonly formerKey: string;
  readonly formerName: string;
  /** The intent's `id` is that of one attempt, under which a failure is recorded in place of the key. */
  readonly isAttempt: boolean;
  /** The request came by the route of a single key, so its key is also recorded at that data key. */
  readonly isKeyRoute: boolean;
}

/** The argument of `Router.execute`. Keys are user keys, not encoded ones. */
export interface TxnIntent extends Requested {
  /** The keyspace of the conditions and operations that name none. */
  readonly keyspace: string;
  readonly txn: TxnRequest;
  /**
   * Idempotency key: the transaction is applied at most once, however often and through whichever routers it
   * is sent. The record is stored with the transaction's first key.
   */
  readonly id?: string | undefined;
  /** With `id`, for an atomic transaction or a single write. */
  readonly owner?: KeyOwner | undefined;
  /** In place of `id`: the write belongs to a client session (R59). */
  readonly client?: SessionWrite | undefined;
  /** Recorded with the changes, in keyspaces that keep history. */
  readonly attribution?: Attribution | undefined;
  /** The caller knows the values that the puts replace, and that a full keyspace may accept them (R85). */
  readonly addsNoData?: boolean | undefined;
  /**
   * Independent operations, no two of which write the same key, may lie in several shards. They then take
   * effect at one instant. The caller can also send them shard by shard, so the request soon gives up, with
   * `not_applied`, at locks and at a shard that does not respond (R133).
   */
  readonly spansShards?: boolean | undefined;
  /** Called if a two-phase commit has been decided, before its results arrive. No later request misses it. */
  readonly onCommitted?: (() => void) | undefined;
  /** The caller needs no results, so the outcome may have none, and need not wait for the finishes (R87). */
  readonly omitsResults?: boolean | undefined;
  /**
   * Never applies the transaction: the outcome is the one recorded under `id`, or else `not_found`. Only for
   * a transaction whose keys no split can divide.
   */
  readonly onlyReplays?: boolean | undefined;
  /** A rebuild writes only while the cluster is closed, and a client only while it is open (R95). */
  readonly isRebuild?: boolean | undefined;
  readonly timeoutMs: number;
}

export type PlainWrite = PlainOperation & { readonly key: Uint8Array };

/**
 * Returns the transaction's only operation if the compact log encoding can express it: an independent put
 * without a TTL, or a delete.
 */
export function plainWriteOf({ txn, owner }: TxnIntent): PlainWrite | undefined {
  const op = txn.then[0];
  if (op === undefined || owner !== undefined || txn.then.length > 1 || txn.mode !== "independent")
    return undefined;
  if (op.keyspace !== undefined) return undefined;
  const isPlainPut = op.kind === "put" && op.lifetime === undefined && hasBasicEncoding(op);
  const isPlain = isPlainPut || op.kind === "delete";
  return isPlain && op.condition?.latestChangeMicros === undefined ? op : undefined;
}

/** Estimates the encoded size of a transaction. */
export function txnBytes(txn: TxnRequest): number {
  let bytes = 0;
  for (const { start, end } of txn.counts ?? []) bytes += start.length + end.length + 16;
  for (const item of txnItems(txn)) bytes += item.key.length + 16 + carriedBytes(item);
  return bytes;
}

type TxnRejection = Required<Pick<Failure, "code" | "detail" | "outcome">>;

export const idRejections: Readonly<Record<IdempotencyRejection, TxnRejection>> = {
  conflict: {
    code: "idempotency_conflict",
    detail: "this Idempotency-Key or sequence number was already used for a different request",
    outcome: "not_applied",
  },
  expired: {
    code: "idempotency_expired",
    detail: "the record of this Idempotency-Key or sequence number has expired, and it cannot be used again",
    outcome: "unknown",
  },
  ahead: {
    code: "bad_parameter",
    detail: "the time in this Idempotency-Key (a UUIDv7) or Kvorum-Session is more than 60 s in the future",
    outcome: "not_applied",
  },
  full: {
    code: "too_many_idempotency_keys",
    detail:
      "the shard remembers as many idempotency keys as max_idempotency_keys_per_shard allows: raise that setting, lower idempotency_keep_ms, or use UUIDv7s as keys",
    outcome: "not_applied",
  },
};

/** Explains why a shard rejected a transaction for the size of its keys' values (R115). */
export const overLimitDetails: Readonly<Record<ApplyLimit, string>> = {
  loaded: `the conditions and operations load more than ${txnLoadedBytesMax / 2 ** 20} MiB of stored values in one shard: divide the transaction`,
  rewritten: `the transaction rewrites more than ${txnRewrittenBytesMax / 2 ** 20} MiB of stored values in one shard, including the copies for key history and open snapshots: divide the transaction`,
};

/** Explains why a shard rejected a transaction that may not span shards. */
export function crossShardDetail(txn: Txn, keyspace: KeyspaceRoutes, cache: RouteCache): string {
  const ids = txnKeys(txn).flatMap((key) => cache.lookup(keyspace, encodedIn(keyspace, key))?.shard.id ?? []);
  const shards = [...new Set(ids)].sort((a, b) => a - b).join(", ");
  const advice =
    keyspace.descriptor.partition === "hash" ? "; keys with the same {tag} are always in the same shard" : "";
  return `the keys span shards ${shards}, but must be in one${advice}`;
}

/** Whether a put of the transaction names a lease. */
export function attachesKeys(txn: TxnRequest): boolean {
  return txn.then.some(isAttach) || txn.else.some(isAttach);
}

function isAttach(op: TxnRequest["then"][number]): boolean {
  return op.kind === "put" && op.lease !== undefined;
}
