import {
  type Attribution,
  extentOf,
  extents,
  noAttribution,
  type Provenance,
  systemKeyspace,
  type Txn,
  type TxnCompare,
  type TxnOp,
} from "#proto";
import type { KeyRange } from "./routes/route-map.ts";

/** A condition or operation in the named keyspace; by default in that of the request. */
export type InKeyspace<T> = T & { readonly keyspace?: string | undefined };

/** The condition that a range of user keys holds exactly `count` keys. */
export interface RangeCount extends KeyRange {
  readonly count: number;
}

/** A transaction over any keys of any keyspaces. Keys are user keys. */
export interface TxnRequest extends Txn {
  readonly if: readonly InKeyspace<TxnCompare>[];
  readonly then: readonly InKeyspace<TxnOp>[];
  readonly else: readonly InKeyspace<TxnOp>[];
  /** Further conditions: `then` runs only if these and all of `if` hold. */
  readonly counts?: readonly InKeyspace<RangeCount>[];
}

/** The keyspaces of a transaction, in the order of their first use. */
export function keyspacesOf(txn: TxnRequest, own: string): string[] {
  const names: string[] = [];
  for (const list of [txn.if, txn.then, txn.else, txn.counts ?? []])
    for (const { keyspace = own } of list) if (!names.includes(keyspace)) names.push(keyspace);
  return names;
}

/**
 * The rows of leases do not count towards the extent, because they are no data of the user. Independent
 * operations share a commit only by chance, so an undo may revert each alone.
 */
export function provenanceOf(
  txn: TxnRequest,
  own: string,
  { by, action }: Attribution = noAttribution,
): Provenance {
  if (txn.mode === "independent") return { by, action, extent: extents.oneKey };
  const keys: Uint8Array[] = [];
  let written: string | undefined;
  for (const branch of [txn.then, txn.else])
    for (const { kind, key, keyspace = own } of branch) {
      if (kind === "get" || kind === "mark" || keyspace === systemKeyspace) continue;
      written ??= keyspace;
      if (keyspace !== written) return { by, action, extent: extents.severalKeyspaces };
      keys.push(key);
    }
  return { by, action, extent: extentOf(keys) };
}

/** Whether neither branch can change anything. */
export function isReadOnly(txn: Txn): boolean {
  return txn.then.every(({ kind }) => kind === "get") && txn.else.every(({ kind }) => kind === "get");
}
