import {
  emptyTxn,
  hasLease,
  latin1Of,
  type Txn,
  type TxnOp,
  txnItems,
  txnOpsMax,
  txnShardsMax,
} from "#proto";
import type { Failure, TxnOutcome } from "../../core/outcome.ts";
import { all, type Procedure } from "../../core/procedure.ts";
import type { RouteCache } from "../../core/routes/route-cache.ts";
import { txnBytes } from "../../core/txn.ts";
import type { TxnRequest } from "../../core/txn-request.ts";
import { shardOf, writeByShard } from "../../data/bulk-writes.ts";
import type { KeyPlan } from "./key-plan.ts";

/** Limits of a group that is reverted in one transaction. A lease adds two operations. */
const leaseOps = 2;
const groupKeysMax = Math.floor(txnOpsMax / (1 + leaseOps));
const groupBytesMax = 3 * 2 ** 20;
/** Transactions, or reads, that one step of an undo has in flight. */
export const inFlightMax = 64;

/** Keys that are reverted together or not at all. */
export type Group = readonly KeyPlan[];
/** A group, divided into the transactions that it becomes if it exceeds the limits of one. */
export type Parts = readonly Group[];

export interface WriteAccess {
  readonly cache: Pick<RouteCache, "keyspace" | "lookup">;
  readonly keyspace: string;
  execute(txn: TxnRequest): Procedure<TxnOutcome>;
}

/** What became of some writes. A plan in none of the lists was not applied, because of `failure`. */
export interface Written {
  readonly applied: KeyPlan[];
  /** Their keys have changed since they were read, or their leases have ended or are full. */
  readonly rejected: KeyPlan[];
  /** Their outcome is unknown. */
  readonly inDoubt: KeyPlan[];
  /** An `unknown` outcome takes precedence. */
  failure: Failure | undefined;
}

/** Writes each group in one transaction if it fits, and all other parts independently. */
export function* writeGroups(access: WriteAccess, groups: readonly Parts[]): Procedure<Written> {
  const together: Group[] = [];
  const apart = new Map<TxnOp, KeyPlan>();
  for (const group of groups) {
    const parts = group.map((plans) => plans.filter(({ op }) => op !== undefined));
    for (const plans of parts.length > 1 && fits(access, parts.flat()) ? [parts.flat()] : parts) {
      const [first] = plans;
      if (first?.op === undefined) continue;
      if (needsTransaction(plans)) together.push(plans);
      else apart.set(first.op, first);
    }
  }
  const written: Written = { applied: [], rejected: [], inDoubt: [], failure: undefined };
  function* commit(plans: Group): Procedure {
    record(written, plans, yield* access.execute(txnOf(plans)));
  }
  function* writeTogether(): Procedure {
    yield* inBatches(together, commit);
  }
  function* writeApart(): Procedure {
    const outcomes = yield* writeByShard(access.cache, access.keyspace, [...apart.keys()], access.execute);
    for (const { ops, outcome } of outcomes) {
      const plans = ops.flatMap((op) => apart.get(op) ?? []);
      record(written, plans, outcome);
    }
  }
  yield* all([writeApart(), writeTogether()]);
  return written;
}

/** Whether the group takes requests of its own. The writes of the others share commands. */
export function needsTransaction(plans: Group): boolean {
  return plans.length > 1 || plans.some(({ op, origin }) => hasLease(op) || origin !== undefined);
}

export function fits({ cache, keyspace }: Omit<WriteAccess, "execute">, plans: Group): boolean {
  if (plans.length > groupKeysMax) return false;
  const txn = txnOf(plans);
  const items = txnItems(txn);
  return (
    items.length + leaseOps * txn.then.filter(hasLease).length <= txnOpsMax &&
    txnBytes(txn) <= groupBytesMax &&
    new Set(items.map(({ key }) => shardOf(cache, keyspace, key))).size <= txnShardsMax
  );
}

/** The plans' own operations come first, in their order. */
function txnOf(plans: Group): Txn {
  const companions = plans.flatMap((plan) => plan.companions ?? []);
  const conditions = new Map(
    companions.flatMap(({ conditions }) => conditions.map((one) => [latin1Of(one.key), one] as const)),
  );
  const ops = new Map<string, TxnOp>();
  // An entry that passes from one record to another is only put.
  for (const op of companions.flatMap((some) => some.ops))
    if (op.kind === "put" || !ops.has(latin1Of(op.key))) ops.set(latin1Of(op.key), op);
  const then = [...plans.flatMap(({ op }) => op ?? []), ...ops.values()];
  return { ...emptyTxn, if: [...conditions.values()], then };
}

function record(written: Written, plans: Group, outcome: TxnOutcome): void {
  const isLeaseError = ({ code }: Failure): boolean =>
    (code === "no_such_lease" || code === "conflict") && plans.some(({ op }) => hasLease(op));
  if (outcome.kind === "failed" && !isLeaseError(outcome)) {
    if (written.failure?.outcome !== "unknown") written.failure = outcome;
    if (outcome.outcome === "unknown") written.inDoubt.push(...plans);
    return;
  }
  for (const [i, plan] of plans.entries()) {
    const result = outcome.kind === "applied" ? outcome.results[i] : undefined;
    const isApplied = result?.kind === "put" || result?.kind === "deleted";
    (isApplied ? written.applied : written.rejected).push(plan);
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
