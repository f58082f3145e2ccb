import { consulKeyspace as keyspace, type TxnResult, txnOpsMax } from "#proto";
import { authorise, authoriseRange, Problem } from "#router/http";
import type { ScannedItem, TxnRequest } from "#router/routing";
import type { CompatRequest } from "../service.ts";
import type { SharedSnapshots } from "../shared-snapshots.ts";
import { entryOf } from "./entry.ts";
import { lockFactsFor } from "./locks.ts";
import {
  keySelection,
  prefixSelection,
  readAtOneInstant,
  readPages,
  reserve,
  type Selection,
  sizeOf,
} from "./state.ts";
import { type ConsulOperation, type Rejection, type Result, TxnBuilder, tooManyKeys } from "./txn-builder.ts";
import type { QueuePosition, WriteQueue } from "./write-queue.ts";

export type Outcome =
  | { readonly kind: "done"; readonly results: readonly Result[] }
  | { readonly kind: "rejected"; readonly rejections: readonly Rejection[] };

/** What the requests of one node share. */
export interface Coordination {
  readonly snapshots: SharedSnapshots;
  readonly writeQueue: WriteQueue;
}

/**
 * Executes the operations as one serializable transaction (R73), with optimistic concurrency control: reads
 * their keys, evaluates them locally, and commits on condition that the keys and trees they depend on are
 * unchanged. On a conflict, which means that another writer made progress, it retries until the deadline.
 * Operations that only read do not retry, but read one instant.
 * @throws Problem; `contention` if it gives up
 */
export async function transact(
  request: CompatRequest,
  operations: readonly ConsulOperation[],
  { snapshots, writeQueue }: Coordination,
): Promise<Outcome> {
  const checkAll = (): void => {
    for (const operation of operations) check(request, operation);
  };
  const trees = operations
    .filter(({ verb }) => verb === "delete-tree")
    .map(({ key }) => ["prefix", key] as const);
  if (trees.length === 0) checkAll();
  else await request.auditRangeDelete("consul", [["keyspace", keyspace], ...trees], checkAll);
  const { calls, exchange } = request;
  const hasTree = operations.some(isOfTree);
  const isReadOnly = operations.every(isReading);
  if (operations.length === 0) return { kind: "done", results: [] };
  if (isReadOnly) {
    // Single keys are validated first, because only a write to one of them then costs a snapshot.
    const validated = hasTree ? undefined : await attempt(request, operations);
    return validated ?? (await read(request, operations, snapshots));
  }
  const ranges = operations.map((operation) => selectionOf(operation).range);
  let position: QueuePosition | undefined;
  try {
    for (;;) {
      await writeQueue.wait(ranges, position, calls.leftMs);
      const outcome = await attempt(request, operations);
      if (outcome !== undefined) return outcome;
      if (calls.leftMs <= 1) throw conflicted();
      // The next try reserves memory for its own results.
      exchange.release();
      position?.conflicted();
      if (hasTree || operations.length > 1) position ??= writeQueue.take(ranges);
    }
  } finally {
    position?.end();
  }
}

function conflicted(): Problem {
  const detail = "concurrent writes conflicted with the transaction until it timed out";
  return new Problem("contention", detail, { outcome: "not_applied" });
}

/** Evaluates operations that only read, on the state of one instant. */
async function read(
  request: CompatRequest,
  operations: readonly ConsulOperation[],
  snapshots: SharedSnapshots,
): Promise<Outcome> {
  const states = await readAtOneInstant(request, operations.map(selectionOf), snapshots);
  const builder = await evaluate(
    request,
    operations,
    states.flatMap(({ items }) => items),
  );
  const { rejections } = builder;
  return rejections.length > 0
    ? { kind: "rejected", rejections }
    : { kind: "done", results: builder.results([]) };
}

/** @returns undefined after a conflict */
async function attempt(
  request: CompatRequest,
  operations: readonly ConsulOperation[],
): Promise<Outcome | undefined> {
  const found = await Promise.all(operations.map((operation) => itemsFor(request, operation)));
  const builder = await evaluate(request, operations, found.flat());
  if (builder.rejections.length > 0) return { kind: "rejected", rejections: builder.rejections };
  const txn = builder.build();
  request.check(keyspace, ...txn.then);
  const { succeeded, results } = await commit(request, txn, builder.addsNoData);
  if (succeeded)
    request.exchange.audit?.note({
      count: results.filter((one) => one.kind === "deleted" && one.deleted).length,
    });
  return succeeded ? { kind: "done", results: builder.results(results) } : undefined;
}

async function evaluate(
  request: CompatRequest,
  operations: readonly ConsulOperation[],
  items: readonly ScannedItem[],
): Promise<TxnBuilder> {
  const entries = items.map(({ key, stored }) => entryOf(key, stored));
  const builder = new TxnBuilder(entries, await lockFactsFor(request, operations));
  for (const [at, operation] of operations.entries()) builder.add(operation, at);
  return builder;
}

type Committed = Omit<TxnResult & { kind: "applied" }, "kind">;

/**
 * Commits the transaction. A read-only transaction is validated by reads where possible, because every log
 * entry raises the index of prefix queries. Revisions never repeat, so keys whose revisions are unchanged all
 * had them at one moment. An absent key gives no such proof.
 */
async function commit({ calls }: CompatRequest, txn: TxnRequest, addsNoData: boolean): Promise<Committed> {
  const { if: conditions, then: ops, counts = [] } = txn;
  const needsLog = conditions.some((condition) => condition.kind !== "revision" || condition.revision === 0);
  if (ops.length > 0 || counts.length > 0 || needsLog) return await calls.run({ keyspace, txn, addsNoData });
  if (conditions.length <= 1) return { succeeded: true, results: [] };
  const holding = await Promise.all(
    conditions.map(async (condition) => {
      const read = await calls.read({ keyspace, key: condition.key, consistency: "linearizable" });
      return (
        read.kind === "found" && condition.kind === "revision" && read.stored.revision === condition.revision
      );
    }),
  );
  return { succeeded: holding.every(Boolean), results: [] };
}

const reading: readonly ConsulOperation["verb"][] = [
  "get",
  "get-or-empty",
  "get-tree",
  "check-index",
  "check-not-exists",
  "check-session",
];

function isReading({ verb }: ConsulOperation): boolean {
  return reading.includes(verb);
}

function isOfTree({ verb }: ConsulOperation): boolean {
  return verb === "get-tree" || verb === "delete-tree";
}

function selectionOf(operation: ConsulOperation): Selection {
  return isOfTree(operation) ? prefixSelection(operation.key) : keySelection(operation.key);
}

/** @throws Problem */
function check(request: CompatRequest, operation: ConsulOperation): void {
  const permissions = request.permissionsIn(keyspace);
  const level = isReading(operation) ? "read" : "write";
  if (isOfTree(operation)) authoriseRange(permissions, level, selectionOf(operation).range);
  else authorise(permissions, level, operation.key);
}

async function itemsFor(request: CompatRequest, operation: ConsulOperation): Promise<readonly ScannedItem[]> {
  const { verb, key } = operation;
  if (isOfTree(operation)) {
    const { items } = await readPages(
      request,
      selectionOf(operation),
      { consistency: "linearizable" },
      txnOpsMax,
    );
    if (items.length > txnOpsMax) throw tooManyKeys();
    return items;
  }
  const outcome = await request.calls.read({ keyspace, key, consistency: "linearizable" });
  if (outcome.kind !== "found") return [];
  const item = { key, stored: outcome.stored };
  if (verb === "get" || verb === "get-or-empty") reserve(request, sizeOf(item));
  return [item];
}
