/**
 * The sequential specification of the store: one map, on which each transaction runs at one instant.
 * @module
 */
import { conditionHolds, type KeyResponse } from "../history.ts";
import { isCount } from "../values.ts";
import type { StoreCondition, StoreOperation, StoreTxnOp } from "./history.ts";

export interface Cell {
  readonly value: string;
  /** Undefined if the writer did not learn its revision. */
  readonly revision: number | undefined;
  /** The earliest time at which the key may expire. Undefined without a TTL. */
  readonly expiresMs: number | undefined;
  readonly lease: string | undefined;
}

export type Store = ReadonlyMap<string, Cell>;

/** The keys that a transition changes. Undefined deletes the key. */
export type Changes = ReadonlyMap<string, Cell | undefined>;

export interface ModelOptions {
  /** A key may expire this much earlier than its TTL says, because the nodes' clocks differ. */
  readonly clockErrorMs: number;
  /** Whether a client knows which write has this revision of the key. */
  readonly isAssigned: (key: string, revision: number) => boolean;
}

/** Undefined means that both results are possible, because a revision is unknown. */
type Truth = boolean | undefined;

/** Returns each way in which the operation can run on `store` and yield the outcome that its client saw. */
export function transitions(store: Store, operation: StoreOperation, options: ModelOptions): Changes[] {
  const { call, outcome } = operation;
  const truths = call.if.map((condition) => holds(store, condition, options));
  const branches = truths.includes(false) ? [false] : truths.includes(undefined) ? [true, false] : [true];
  const seen = outcome?.kind === "applied" || outcome?.kind === "stopped" ? outcome : undefined;
  return branches.flatMap((held) => {
    if (seen !== undefined && seen.held !== held) return [];
    const run = new BranchRun(store, operation.called.ms, options);
    for (const [i, op] of (held ? call.then : call.else).entries()) {
      const succeeds = run.succeeds(op);
      if (seen?.kind === "stopped" && succeeds !== true) return [new Map()];
      if (succeeds === false || !run.apply(op, seen?.kind === "applied" ? seen.results[i] : undefined))
        return [];
    }
    return seen?.kind === "stopped" ? [] : [run.changes];
  });
}

/**
 * Returns the changes that the store may make by itself until `untilMs`: a key expires, or all keys of an
 * ended lease are deleted at once.
 */
export function spontaneousChanges(store: Store, untilMs: number): Changes[] {
  const expiries: Changes[] = [];
  const ended = new Map<string, Map<string, undefined>>();
  for (const [key, { expiresMs, lease }] of store) {
    if (expiresMs !== undefined && expiresMs <= untilMs) expiries.push(new Map([[key, undefined]]));
    if (lease !== undefined && !store.has(lease))
      ended.set(lease, (ended.get(lease) ?? new Map()).set(key, undefined));
  }
  return [...expiries, ...ended.values()];
}

function holds(store: Store, condition: StoreCondition, options: ModelOptions): Truth {
  switch (condition.kind) {
    case "revision":
      return isAt(condition.key, store.get(condition.key), condition.revision, options);
    case "value":
      return store.get(condition.key)?.value === condition.value;
    case "exists":
      return store.has(condition.key) === condition.exists;
    case "count": {
      const { start, end, count } = condition;
      return [...store.keys()].filter((key) => start <= key && key < end).length === count;
    }
    default:
      return [...store.values()].every(({ lease }) => lease !== condition.key);
  }
}

function isAt(key: string, cell: Cell | undefined, revision: number, options: ModelOptions): Truth {
  if (cell === undefined) return revision === 0;
  if (cell.revision !== undefined) return cell.revision === revision;
  return revision === 0 || options.isAssigned(key, revision) ? false : undefined;
}

/** Runs the operations of one branch, each of which sees the changes of the earlier ones. */
class BranchRun {
  readonly changes = new Map<string, Cell | undefined>();
  readonly #store: Store;
  readonly #calledMs: number;
  readonly #options: ModelOptions;

  constructor(store: Store, calledMs: number, options: ModelOptions) {
    this.#store = store;
    this.#calledMs = calledMs;
    this.#options = options;
  }

  succeeds(op: StoreTxnOp): Truth {
    const cell = this.#get(op.key);
    if (op.lease !== undefined && this.#get(op.lease) === undefined) return false;
    if (op.kind === "touch" && cell === undefined) return false;
    if (op.kind === "increment") return cell === undefined || isCount(cell.value);
    const condition = "condition" in op ? op.condition : undefined;
    if (cell === undefined || cell.revision !== undefined)
      return conditionHolds(condition, cell?.revision ?? 0);
    const namesRevisions = Array.isArray(condition?.match) || Array.isArray(condition?.noneMatch);
    return namesRevisions ? undefined : conditionHolds(condition, 1);
  }

  /** @returns false if the operation cannot have had this result */
  apply(op: StoreTxnOp, result: KeyResponse | undefined): boolean {
    const { key } = op;
    const cell = this.#get(key);
    if (op.kind === "get") return this.#reads(key, cell, result);
    if (op.kind === "delete") {
      if (cell !== undefined) this.changes.set(key, undefined);
      return result?.kind !== "deleted" || result.deleted === (cell !== undefined);
    }
    const revision = result !== undefined && "revision" in result ? result.revision : undefined;
    const next = this.#written(op, cell, revision);
    this.changes.set(key, next);
    return op.kind !== "increment" || result?.kind !== "counted" || String(result.value) === next.value;
  }

  #reads(key: string, cell: Cell | undefined, result: KeyResponse | undefined): boolean {
    if (result === undefined) return true;
    if (result.kind !== "found") return cell === undefined;
    return cell?.value === result.value && isAt(key, cell, result.revision, this.#options) !== false;
  }

  #written(
    op: Exclude<StoreTxnOp, { kind: "get" | "delete" }>,
    cell: Cell | undefined,
    revision: number | undefined,
  ): Cell {
    const ttlMs = "ttlMs" in op ? op.ttlMs : undefined;
    const expiresMs = ttlMs === undefined ? undefined : this.#calledMs + ttlMs - this.#options.clockErrorMs;
    const kept = cell ?? { value: "", revision, expiresMs, lease: undefined };
    switch (op.kind) {
      case "put":
        return {
          value: op.value,
          revision,
          expiresMs: op.keepsTtl === true ? kept.expiresMs : expiresMs,
          lease: op.lease,
        };
      case "touch":
        return { ...kept, expiresMs };
      case "append":
        return { ...kept, revision, value: kept.value + op.value };
      default:
        return { ...kept, revision, value: String(Number(kept.value) + op.by) };
    }
  }

  #get(key: string): Cell | undefined {
    return this.changes.has(key) ? this.changes.get(key) : this.#store.get(key);
  }
}

/** Returns the store after `changes`. */
export function changed(store: Store, changes: Changes): Store {
  if (changes.size === 0) return store;
  const next = new Map(store);
  for (const [key, cell] of changes) {
    if (cell === undefined) next.delete(key);
    else next.set(key, cell);
  }
  return next;
}
