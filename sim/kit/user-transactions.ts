import {
  type StoredValue,
  systemKeyspace,
  type TxnCompare,
  type TxnOp,
  type TxnOpResult,
  type TxnResult,
} from "#proto";
import type { KeyRange, ScannedItem, TxnRequest } from "#router/routing";
import { entryOf } from "../checker/entry-of.ts";
import type { KeyResponse, Moment } from "../checker/history.ts";
import {
  type StoreCall,
  type StoreCondition,
  type StoreOperation,
  type StoreOutcome,
  type StoreStep,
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
  readonly conditions: StoreCondition[];
  readonly steps: StoreStep[];
  readonly results: KeyResponse[];
}

/** Users' requests as transactions on the whole store, for the serializability checker. */
export class UserTransactions {
  readonly operations: StoreOperation[] = [];
  readonly #snapshots = new Map<Span, SnapshotReads>();

  /** @param result - undefined if the outcome is unknown */
  write(span: Span, keyspace: string, program: TxnRequest, result: TxnResult | undefined): void {
    const stepsOf = (ops: TxnRequest["steps"]): StoreStep[] =>
      ops.map((op) => stepOf(op.keyspace ?? keyspace, op));
    const [steps, otherwise] = [stepsOf(program.steps), stepsOf(program.otherwise)];
    if (program.isSeries === true) {
      for (const [i, step] of steps.entries()) {
        const one = result?.kind === "series" ? result.results[i] : undefined;
        if (one?.kind !== "refused") this.#add(span, unconditional(step), one && ran([resultOf(one)]));
      }
      return;
    }
    const guards = program.guards.map((guard) => conditionOf(guard.keyspace ?? keyspace, guard));
    const counts = (program.counts ?? []).map((range) =>
      countOf(range.keyspace ?? keyspace, range, range.count),
    );
    const conditions = [...guards.filter((guard) => guard !== undefined), ...counts];
    const outcome = result && outcomeOf(result);
    if (!guards.includes(undefined)) return this.#add(span, { conditions, steps, otherwise }, outcome);
    // The model cannot evaluate one of the conditions, so either branch may have run.
    const held = outcome !== undefined && "held" in outcome ? outcome.held : undefined;
    if (held !== false) this.#add(span, { conditions, steps, otherwise: [] }, outcome);
    if (held !== true)
      this.#add(
        span,
        unconditional(...otherwise),
        outcome && { ...outcome, ...(held === false ? { held: true } : {}) },
      );
  }

  /** Records a linearizable read of one key. */
  read(span: Span, keyspace: string, key: Uint8Array, stored: StoredValue | undefined): void {
    this.#add(span, unconditional({ kind: "get", key: nameOf(keyspace, key) }), ran([resultOfRead(stored)]));
  }

  /** Records that a key may have been deleted at any time since `called`. */
  mayDelete(called: Moment, keyspace: string, key: Uint8Array): void {
    this.#add({ called }, unconditional({ kind: "delete", key: nameOf(keyspace, key) }), undefined);
  }

  /** @param opened - identifies the snapshot */
  readInSnapshot(opened: Span, keyspace: string, key: Uint8Array, stored: StoredValue | undefined): void {
    const { steps, results } = this.#readsOf(opened);
    steps.push({ kind: "get", key: nameOf(keyspace, key) });
    results.push(resultOfRead(stored));
  }

  /** Records that a range of a snapshot has exactly these keys. */
  listInSnapshot(opened: Span, keyspace: string, range: KeyRange, items: readonly ScannedItem[]): void {
    this.#readsOf(opened).conditions.push(countOf(keyspace, range, items.length));
  }

  #readsOf(opened: Span): SnapshotReads {
    return entryOf(this.#snapshots, opened, () => {
      const reads: SnapshotReads = { conditions: [], steps: [], results: [] };
      this.#add(
        opened,
        { conditions: reads.conditions, steps: reads.steps, otherwise: [] },
        ran(reads.results),
      );
      return reads;
    });
  }

  #add(span: Span, call: StoreCall, outcome: StoreOutcome | undefined): void {
    const { operations } = this;
    operations.push({ id: span.called.order, client: "user", call, ...span, ...(outcome && { outcome }) });
  }
}

/**
 * Partitions operations into groups that share no key, and returns the groups in which some operation has a condition
 * or several keys. The others are covered by the check of single keys.
 * @param removed - keyspaces that were deleted. Groups that use one are left out.
 */
export function transactionGroups(
  operations: readonly StoreOperation[],
  removed: ReadonlySet<string>,
): readonly (readonly StoreOperation[])[] {
  const partsOf = ({ call }: StoreOperation) => [...call.conditions, ...call.steps, ...call.otherwise];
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

function stepOf(keyspace: string, op: TxnOp): StoreStep {
  const { key, call } = namedOp(withoutLease(op), (bytes) => nameOf(keyspace, bytes));
  return call.kind === "put" && "value" in op ? { ...call, key, value: textOf(op.value) } : { ...call, key };
}

function conditionOf(keyspace: string, guard: TxnCompare): StoreCondition | undefined {
  const key = nameOf(keyspace, guard.key);
  // Leases, which are stored in the internal keyspace, are not part of this history.
  if (keyspace === systemKeyspace) return undefined;
  if (guard.kind === "value") return { kind: "value", key, value: textOf(guard.value) };
  return guard.kind === "revision" || guard.kind === "exists" ? { ...guard, key } : undefined;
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
  if (result.kind === "done")
    return { kind: "ran", held: result.succeeded, results: result.results.map(resultOf) };
  // The model has no limits on sizes or numbers, so it cannot explain the other failures.
  const isModelled = result.kind === "failed" && ["precondition_failed", "not_found"].includes(result.reason);
  return isModelled ? { kind: "stopped", held: result.succeeded } : { kind: "notApplied" };
}

function ran(results: readonly KeyResponse[]): StoreOutcome {
  return { kind: "ran", held: true, results };
}

function resultOf(result: TxnOpResult): KeyResponse {
  return result.kind === "found" ? resultOfRead(result.stored) : result;
}

function resultOfRead(stored: StoredValue | undefined): KeyResponse {
  return stored === undefined
    ? { kind: "absent" }
    : { kind: "found", revision: stored.revision, value: textOf(stored.value) };
}
