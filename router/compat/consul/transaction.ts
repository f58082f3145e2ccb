import { consulKeyspace as keyspace, leasesSince, type TxnOpResult } from "#proto";
import { authorise, authoriseRange, Problem } from "#router/http";
import type { TxnRequest } from "#router/routing";
import type { CompatRequest } from "../service.ts";
import { type Entry, entryOf } from "./entry.ts";
import { lockFactsFor } from "./locks.ts";
import { prefixSelection, reserve, sizeOf, stateOf } from "./state.ts";
import { type ConsulOperation, type Rejection, type Result, TxnBuilder } from "./txn-builder.ts";

export type Outcome =
  | { readonly kind: "done"; readonly results: readonly Result[] }
  | { readonly kind: "rejected"; readonly rejections: readonly Rejection[] };

/**
 * Executes the operations atomically, with optimistic concurrency control: reads their keys, evaluates them locally,
 * and commits on condition that the keys they depend on are unchanged. On a conflict, which means that another writer
 * made progress, it retries until the deadline. A tree operation covers the keys that exist when the tree is read.
 * @throws Problem
 */
export async function transact(
  request: CompatRequest,
  operations: readonly ConsulOperation[],
): Promise<Outcome> {
  for (const operation of operations) check(request, operation);
  for (;;) {
    const entries = await entriesFor(request, operations);
    const hasLeases = request.backend.router.clusterVersion() >= leasesSince;
    const builder = new TxnBuilder(entries, await lockFactsFor(request, operations), hasLeases);
    for (const [at, operation] of operations.entries()) builder.add(operation, at);
    if (builder.rejections.length > 0) return { kind: "rejected", rejections: builder.rejections };
    const txn = builder.build();
    request.check(keyspace, ...txn.steps);
    const { succeeded, results } = await commit(request, txn);
    if (succeeded) return { kind: "done", results: builder.results(results) };
    if (request.calls.leftMs <= 1)
      throw new Problem(
        "unavailable",
        "concurrent writes conflicted with the transaction until it timed out",
        { outcome: "not_applied" },
      );
  }
}

/**
 * Commits the transaction. A read-only transaction is validated by reads where possible, because every log entry raises
 * the index of prefix queries. Revisions never repeat, so keys whose revisions are unchanged all had them at one
 * moment. An absent key gives no such proof.
 */
async function commit({ calls }: CompatRequest, txn: TxnRequest): Promise<Committed> {
  const { guards, steps } = txn;
  if (steps.length > 0 || guards.some((guard) => guard.kind !== "revision" || guard.revision === 0))
    return await calls.run({ keyspace, program: txn });
  if (guards.length <= 1) return { succeeded: true, results: [] };
  const holding = await Promise.all(
    guards.map(async (guard) => {
      const read = await calls.read({ keyspace, key: guard.key, consistency: "linearizable" });
      return read.kind === "found" && guard.kind === "revision" && read.stored.revision === guard.revision;
    }),
  );
  return { succeeded: holding.every(Boolean), results: [] };
}

interface Committed {
  readonly succeeded: boolean;
  readonly results: readonly TxnOpResult[];
}

const reading: readonly ConsulOperation["verb"][] = [
  "get",
  "get-or-empty",
  "get-tree",
  "check-index",
  "check-not-exists",
  "check-session",
];

/** @throws Problem */
function check(request: CompatRequest, { verb, key }: ConsulOperation): void {
  const grant = request.grantIn(keyspace);
  const level = reading.includes(verb) ? "read" : "write";
  if (isOfTree(verb)) authoriseRange(grant, level, prefixSelection(key).range);
  else authorise(grant, level, key);
}

function isOfTree(verb: ConsulOperation["verb"]): boolean {
  return verb === "get-tree" || verb === "delete-tree";
}

async function entriesFor(
  request: CompatRequest,
  operations: readonly ConsulOperation[],
): Promise<readonly Entry[]> {
  const found = await Promise.all(
    operations.map(async ({ verb, key }) => {
      if (isOfTree(verb)) return (await stateOf(request, prefixSelection(key))).items;
      const outcome = await request.calls.read({ keyspace, key, consistency: "linearizable" });
      if (outcome.kind !== "found") return [];
      const item = { key, stored: outcome.stored };
      if (verb === "get" || verb === "get-or-empty") reserve(request, sizeOf(item));
      return [item];
    }),
  );
  return found.flat().map(({ key, stored }) => entryOf(key, stored));
}
