import {
  type StoredValue,
  systemKeyspace,
  type TxnCompare,
  type TxnOp,
  type TxnOpSuccess,
  type TxnResult,
  txnItems,
} from "#proto";
import type { KeyRange, ScannedItem, TxnRequest } from "#router/routing";
import { entryOf } from "../checker/entry-of.ts";
import type { KeyResponse, Moment } from "../checker/history.ts";
import {
  type StoreCall,
  type StoreCondition,
  type StoreOperation,
  type StoreOutcome,
  type StoreTxnOp,
  unconditional,
} from "../checker/store/history.ts";
import { addressOf, isWithin, type NameRange, nameOf } from "../workload/store/names.ts";
import { contentOf } from "./contents.ts";
import { namedOp } from "./outcomes.ts";

/** When a request was called and, if it has a response, when it returned. */
export interface Span {
  readonly called: Moment;
  readonly returned?: Moment;
}

/** All reads of one snapshot, which count as one transaction during the request that opened it. */
interface SnapshotReads {
  readonly if: StoreCondition[];
  readonly then: StoreTxnOp[];
  readonly results: KeyResponse[];
}

/** Users' requests as transactions on the whole store, for the serializability checker. */
export class UserTransactions {
  readonly operations: StoreOperation[] = [];
  readonly #snapshots = new Map<Span, SnapshotReads>();

  /** @param result - undefined if the outcome is unknown */
  write(span: Span, keyspace: string, txn: TxnRequest, result: TxnResult | undefined): void {
    const opsOf = (ops: TxnRequest["then"]): StoreTxnOp[] =>
      ops.map((op) => opOf(op.keyspace ?? keyspace, op));
    const [ops, elseOps] = [opsOf(txn.then), opsOf(txn.else)];
    if (txn.mode === "independent") {
      for (const [i, op] of ops.entries()) {
        const one = result?.kind === "aborted" ? result.rejection : result?.results[i];
        if (one?.kind !== "rejected") this.#add(span, unconditional(op), one && applied([resultOf(one)]));
      }
      return;
    }
    const compares = txn.if.map((condition) => conditionOf(condition.keyspace ?? keyspace, condition));
    const counts = (txn.counts ?? []).map((range) => countOf(range.keyspace ?? keyspace, range, range.count));
    const conditions = [...compares.filter((condition) => condition !== undefined), ...counts];
    const outcome = result && outcomeOf(result);
    if (!compares.includes(undefined))
      return this.#add(span, { if: conditions, then: ops, else: elseOps }, outcome);
    // The model cannot evaluate one of the conditions, so either branch may have run.
    const held = outcome !== undefined && "held" in outcome ? outcome.held : undefined;
    if (held !== false) this.#add(span, { if: conditions, then: ops, else: [] }, outcome);
    if (held !== true)
      this.#add(
        span,
        unconditional(...elseOps),
        outcome && { ...outcome, ...(held === false ? { held: true } : {}) },
      );
  }

  /** Records a linearizable read of one key. */
  read(span: Span, keyspace: string, key: Uint8Array, stored: StoredValue | undefined): void {
    this.#add(
      span,
      unconditional({ kind: "get", key: nameOf(keyspace, key) }),
      applied([resultOfRead(stored)]),
    );
  }

  /** Records that a key may have been deleted at any time since `called`. */
  mayDelete(called: Moment, keyspace: string, key: Uint8Array): void {
    this.#add({ called }, unconditional({ kind: "delete", key: nameOf(keyspace, key) }), undefined);
  }

  /** @param opened - identifies the snapshot */
  readInSnapshot(opened: Span, keyspace: string, key: Uint8Array, stored: StoredValue | undefined): void {
    const { then: ops, results } = this.#readsOf(opened);
    ops.push({ kind: "get", key: nameOf(keyspace, key) });
    results.push(resultOfRead(stored));
  }

  /** Records that a range of a snapshot has exactly these keys. */
  listInSnapshot(opened: Span, keyspace: string, range: KeyRange, items: readonly ScannedItem[]): void {
    this.#readsOf(opened).if.push(countOf(keyspace, range, items.length));
  }

  #readsOf(opened: Span): SnapshotReads {
    return entryOf(this.#snapshots, opened, () => {
      const reads: SnapshotReads = { if: [], then: [], results: [] };
      this.#add(opened, { if: reads.if, then: reads.then, else: [] }, applied(reads.results));
      return reads;
    });
  }

  #add(span: Span, call: StoreCall, outcome: StoreOutcome | undefined): void {
    const { operations } = this;
    operations.push({ id: span.called.order, client: "user", call, ...span, ...(outcome && { outcome }) });
  }
}

/**
 * Partitions operations into groups that share no key, and returns the groups in which some operation has a
 * condition or several keys. The others are covered by the check of single keys.
 * @param removed - keyspaces that were deleted. Groups that use one are left out.
 */
export function transactionGroups(
  operations: readonly StoreOperation[],
  removed: ReadonlySet<string>,
): readonly (readonly StoreOperation[])[] {
  const partsOf = ({ call }: StoreOperation) => txnItems(call);
  const names = [...new Set(operations.flatMap(partsOf).flatMap((part) => ("key" in part ? part.key : [])))];
  const parents = new Map<string, string>();
  const rootOf = (name: string): string => {
    let root = name;
    for (let up = parents.get(root); up !== undefined; up = parents.get(root)) root = up;
    if (root !== name) parents.set(name, root);
    return root;
  };
  const keyed = operations.map((operation) => {
    const keys = partsOf(operation).flatMap((part) =>
      "key" in part ? part.key : names.filter((name) => isWithin(name, part)),
    );
    const [first = ""] = keys;
    for (const key of keys) if (rootOf(key) !== rootOf(first)) parents.set(rootOf(key), rootOf(first));
    return { operation, first };
  });
  const groups = new Map<string, StoreOperation[]>();
  for (const { operation, first } of keyed) entryOf(groups, rootOf(first), () => []).push(operation);
  const isTransaction = (operation: StoreOperation): boolean => partsOf(operation).length > 1;
  const usesRemoved = (operation: StoreOperation): boolean =>
    partsOf(operation).some((part) => removed.has(addressOf("key" in part ? part.key : part.start).keyspace));
  return [...groups.values()].filter((group) => group.some(isTransaction) && !group.some(usesRemoved));
}

/** Conditions compare values without their content type. */
function textOf(value: Uint8Array): string {
  return contentOf({ value, contentType: "bytes" }).replace(/ as bytes$/, "");
}

/** This history has no leases. It has a delete of unknown outcome for each attached key instead. */
function withoutLease(op: TxnOp): TxnOp {
  if (op.kind !== "put") return op;
  const { lease: _, ...put } = op;
  return put;
}

function opOf(keyspace: string, op: TxnOp): StoreTxnOp {
  const { key, call } = namedOp(withoutLease(op), (bytes) => nameOf(keyspace, bytes));
  return call.kind === "put" && "value" in op ? { ...call, key, value: textOf(op.value) } : { ...call, key };
}

function conditionOf(keyspace: string, condition: TxnCompare): StoreCondition | undefined {
  const key = nameOf(keyspace, condition.key);
  // Leases, which are stored in the internal keyspace, are not part of this history.
  if (keyspace === systemKeyspace) return undefined;
  if (condition.kind === "value") return { kind: "value", key, value: textOf(condition.value) };
  return condition.kind === "revision" || condition.kind === "exists" ? { ...condition, key } : undefined;
}

function countOf(keyspace: string, { start, end }: KeyRange, count: number): StoreCondition {
  // ";" follows the ":" that ends a keyspace's name.
  const range: NameRange = {
    start: nameOf(keyspace, start),
    end: end.length === 0 ? `${keyspace};` : nameOf(keyspace, end),
  };
  return { kind: "count", ...range, count };
}

function outcomeOf(result: TxnResult): StoreOutcome {
  if (result.kind === "applied") {
    const results = result.results.map((one) => (one.kind === "rejected" ? undefined : resultOf(one)));
    return { kind: "applied", held: result.succeeded, results };
  }
  // The model has no limits on sizes or numbers, so it cannot explain the other failures.
  const isModelled = ["precondition_failed", "not_found"].includes(result.rejection.reason);
  return isModelled ? { kind: "stopped", held: result.succeeded } : { kind: "notApplied" };
}

function applied(results: readonly KeyResponse[]): StoreOutcome {
  return { kind: "applied", held: true, results };
}

function resultOf(result: TxnOpSuccess): KeyResponse {
  return result.kind === "found" ? resultOfRead(result.stored) : result;
}

function resultOfRead(stored: StoredValue | undefined): KeyResponse {
  return stored === undefined
    ? { kind: "absent" }
    : { kind: "found", revision: stored.revision, value: textOf(stored.value) };
}
