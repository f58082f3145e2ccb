/** Translates history calls into router requests, and outcomes back. @module */
import { emptyTxn, lifetimeOf, type StoredValue, type TxnOpSuccess } from "#proto";
import { type Failure, leaseCondition, type TxnOutcome, type TxnRequest } from "#router/routing";
import type { KeyResponse } from "../../checker/history.ts";
import type { StoreCall, StoreCondition, StoreOutcome, StoreTxnOp } from "../../checker/store/history.ts";
import { keyOf } from "../router-calls.ts";
import { addressOf, leaseIdOf, textOf } from "./names.ts";

const contentType = "text/plain";

/** A single put or delete is sent in independent mode, as the HTTP layer does. */
export function requestOf(call: StoreCall): {
  readonly keyspace: string;
  readonly txn: TxnRequest;
} {
  const names = [...call.then, ...call.else, ...call.if].map((part) =>
    "key" in part ? part.key : part.start,
  );
  const { keyspace } = addressOf(names[0] ?? "");
  const isPlain = names.length === 1 && (call.then[0]?.kind === "put" || call.then[0]?.kind === "delete");
  const address = (name: string): { readonly keyspace?: string; readonly key: Uint8Array } => {
    const full = addressOf(name);
    return full.keyspace === keyspace ? { key: full.key } : full;
  };
  const counts = call.if.flatMap((condition) => {
    if (condition.kind !== "count") return [];
    const { key: start, ...space } = address(condition.start);
    return [{ ...space, start, end: addressOf(condition.end).key, count: condition.count }];
  });
  const ops = (branch: readonly StoreTxnOp[]): TxnRequest["then"] =>
    branch.map((op) => ({ ...opOf(op), ...address(op.key) }));
  const conditions = call.if.flatMap((condition) => conditionsOf(condition, address));
  const txn = { ...emptyTxn, if: conditions, then: ops(call.then), else: ops(call.else) };
  if (isPlain) return { keyspace, txn: { ...txn, mode: "independent" } };
  return { keyspace, txn: counts.length === 0 ? txn : { ...txn, counts } };
}

function conditionsOf(
  condition: StoreCondition,
  address: (name: string) => { readonly key: Uint8Array },
): TxnRequest["if"] {
  if (condition.kind === "count" || condition.kind === "unused") return [];
  const lease = leaseIdOf(condition.key);
  if (lease !== undefined) return [leaseCondition(lease)];
  const at = address(condition.key);
  return [
    condition.kind === "value"
      ? { ...condition, ...at, value: keyOf(condition.value) }
      : { ...condition, ...at },
  ];
}

function opOf({ lease: name, ...op }: StoreTxnOp): TxnRequest["then"][number] {
  const key = keyOf(op.key);
  if (op.kind === "append")
    return { ...op, key, value: keyOf(op.value), contentType, valueBytesMax: 2 ** 20 };
  if (op.kind === "touch") return { kind: "touch", key, lifetime: { kind: "for", ms: op.ttlMs } };
  if (op.kind !== "put") return { ...op, key };
  const { value, ttlMs, condition } = op;
  const lease = leaseIdOf(name ?? "");
  return {
    kind: "put",
    key,
    value: keyOf(value),
    contentType,
    lifetime: lifetimeOf(ttlMs),
    condition,
    lease,
  };
}

/** @param outcome - undefined if the connection broke */
export function outcomeOf(outcome: TxnOutcome | undefined): StoreOutcome {
  if (outcome === undefined || outcome.kind === "failed") return outcomeOfFailure(outcome);
  const held = outcome.succeeded;
  if (outcome.kind === "aborted" || !outcome.results.every((result) => result.kind !== "rejected"))
    return { kind: "stopped", held };
  return { kind: "applied", held, results: outcome.results.map(resultOf) };
}

export function outcomeOfFailure(failure: Failure | undefined): StoreOutcome {
  if (failure === undefined) return { kind: "unknown" };
  if (failure.code === "no_such_lease") return { kind: "stopped", held: true };
  return { kind: failure.outcome === "not_applied" ? "notApplied" : "unknown" };
}

function resultOf(result: TxnOpSuccess): KeyResponse {
  return result.kind === "found" ? resultOfRead(result.stored) : result;
}

export function resultOfRead(stored: StoredValue | undefined): KeyResponse {
  if (stored === undefined) return { kind: "absent" };
  return { kind: "found", revision: stored.revision, value: textOf(stored.value) };
}
