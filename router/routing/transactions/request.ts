import type { Txn, TxnCompare, TxnOp } from "#proto";
import type { KeyRange } from "../routes/route-map.ts";

/** A condition or operation in the named keyspace; by default in that of the request. */
export type InKeyspace<T> = T & { readonly keyspace?: string | undefined };

/** The condition that a range of user keys holds exactly `count` keys. */
export interface RangeCount extends KeyRange {
  readonly count: number;
}

/** A transaction over any keys of any keyspaces. Keys are user keys. */
export interface TxnRequest extends Txn {
  readonly guards: readonly InKeyspace<TxnCompare>[];
  readonly steps: readonly InKeyspace<TxnOp>[];
  readonly otherwise: readonly InKeyspace<TxnOp>[];
  /** Further conditions: `steps` runs only if these and all of `guards` hold. */
  readonly counts?: readonly InKeyspace<RangeCount>[];
}

/** The keyspaces of a transaction, in the order of their first use. */
export function keyspacesOf({ guards, steps, otherwise, counts = [] }: TxnRequest, own: string): string[] {
  const names: string[] = [];
  for (const list of [guards, steps, otherwise, counts])
    for (const { keyspace = own } of list) if (!names.includes(keyspace)) names.push(keyspace);
  return names;
}

/** Whether neither branch can change anything. */
export function isReadOnly({ steps, otherwise }: Txn): boolean {
  return steps.every(({ kind }) => kind === "get") && otherwise.every(({ kind }) => kind === "get");
}
