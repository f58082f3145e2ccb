import { emptyTxn, type TxnOp, txnOpsMax, txnShardsMax } from "#proto";
import { type BulkOutcome, shardOf, writeByShard } from "../bulk-writes.ts";
import type { Failure, TxnOutcome } from "../outcome.ts";
import { all, type Procedure } from "../procedure.ts";
import type { RouteCache } from "../routes/route-cache.ts";
import type { TxnRequest } from "../transactions/request.ts";
import { txnBytes } from "../txn.ts";

/** Limits of a group that is reverted in one transaction. A lease adds two operations. */
const groupOpsMax = Math.floor(txnOpsMax / 3);
const groupBytesMax = 3 * 2 ** 20;
/** Transactions, or reads of leases, that one undo has in flight. */
const inFlightMax = 64;

export interface WriteAccess {
  readonly cache: Pick<RouteCache, "keyspace" | "lookup">;
  readonly keyspace: string;
  execute(txn: TxnRequest): Procedure<TxnOutcome>;
}

/** What became of the writes of one round. */
export interface Written {
  applied: number;
  /** Their keys have changed since they were read, or their leases have ended or are full. */
  readonly rejected: Set<TxnOp>;
  /** An `unknown` outcome takes precedence. */
  failure: Failure | undefined;
}

/** Writes each group in one transaction if it fits, and all other operations independently. */
export function* writeGroups(access: WriteAccess, groups: readonly (readonly TxnOp[])[]): Procedure<Written> {
  const together: (readonly TxnOp[])[] = [];
  const apart: TxnOp[] = [];
  for (const ops of groups) {
    const fits = (): boolean =>
      ops.length <= groupOpsMax &&
      txnBytes({ ...emptyTxn, then: ops }) <= groupBytesMax &&
      new Set(ops.map(({ key }) => shardOf(access.cache, access.keyspace, key))).size <= txnShardsMax;
    if (ops.length > 1 && fits()) together.push(ops);
    else
      for (const op of ops) {
        if (hasLease(op)) together.push([op]);
        else apart.push(op);
      }
  }
  function* commit(ops: readonly TxnOp[]): Procedure<BulkOutcome> {
    return { ops, outcome: yield* access.execute({ ...emptyTxn, then: ops }) };
  }
  const outcomes = yield* all([
    writeByShard(access.cache, access.keyspace, apart, access.execute),
    inBatches(together, commit),
  ]);
  const written: Written = { applied: 0, rejected: new Set(), failure: undefined };
  for (const outcome of outcomes.flat()) take(written, outcome);
  return written;
}

export function hasLease(op: TxnOp | undefined): boolean {
  return op?.kind === "put" && op.lease !== undefined;
}

function take(written: Written, { ops, outcome }: BulkOutcome): void {
  const isLeaseError = ({ code }: Failure): boolean =>
    (code === "no_such_lease" || code === "conflict") && ops.some(hasLease);
  if (outcome.kind === "failed" && !isLeaseError(outcome)) {
    if (written.failure?.outcome !== "unknown") written.failure = outcome;
    return;
  }
  for (const [i, op] of ops.entries()) {
    const result = outcome.kind === "applied" ? outcome.results[i] : undefined;
    if (result?.kind === "put" || result?.kind === "deleted") written.applied += 1;
    else written.rejected.add(op);
  }
}

/** Runs a procedure for each item, a limited number at a time. */
export function* inBatches<Item, Result>(
  items: readonly Item[],
  start: (item: Item) => Procedure<Result>,
): Procedure<Result[]> {
  const results: Result[] = [];
  for (let i = 0; i < items.length; i += inFlightMax)
    results.push(...(yield* all(items.slice(i, i + inFlightMax).map(start))));
  return results;
}
