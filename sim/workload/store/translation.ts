/** Translates history calls into router requests, and outcomes back. @module */
import type { StoredValue, TxnOpResult } from "#proto";
import { type Failure, leaseGuard, type TxnOutcome, type TxnRequest } from "#router/routing";
import type { KeyResponse } from "../../checker/history.ts";
import type { StoreCall, StoreCondition, StoreOutcome, StoreStep } from "../../checker/store/history.ts";
import { keyOf } from "../router-calls.ts";
import { addressOf, leaseIdOf, textOf } from "./names.ts";

const contentType = "text/plain";

/** A single put or delete is sent in independent mode, as the HTTP layer does. */
export function requestOf({ conditions, steps, otherwise }: StoreCall): {
  readonly keyspace: string;
  readonly program: TxnRequest;
} {
  const names = [...steps, ...otherwise, ...conditions].map((part) =>
    "key" in part ? part.key : part.start,
  );
  const { keyspace } = addressOf(names[0] ?? "");
  const isPlain = names.length === 1 && (steps[0]?.kind === "put" || steps[0]?.kind === "delete");
  const address = (name: string): { readonly keyspace?: string; readonly key: Uint8Array } => {
    const full = addressOf(name);
    return full.keyspace === keyspace ? { key: full.key } : full;
  };
  const counts = conditions.flatMap((condition) => {
    if (condition.kind !== "count") return [];
    const { key: start, ...space } = address(condition.start);
    return [{ ...space, start, end: addressOf(condition.end).key, count: condition.count }];
  });
  const ops = (branch: readonly StoreStep[]): TxnRequest["steps"] =>
    branch.map((step) => ({ ...opOf(step), ...address(step.key) }));
  const guards = conditions.flatMap((condition) => guardsOf(condition, address));
  const program = { guards, steps: ops(steps), otherwise: ops(otherwise) };
  if (isPlain) return { keyspace, program: { ...program, isSeries: true } };
  return { keyspace, program: counts.length === 0 ? program : { ...program, counts } };
}

function guardsOf(
  condition: StoreCondition,
  address: (name: string) => { readonly key: Uint8Array },
): TxnRequest["guards"] {
  if (condition.kind === "count" || condition.kind === "unused") return [];
  const lease = leaseIdOf(condition.key);
  if (lease !== undefined) return [leaseGuard(lease)];
  const at = address(condition.key);
  return [
    condition.kind === "value"
      ? { ...condition, ...at, value: keyOf(condition.value) }
      : { ...condition, ...at },
  ];
}

function opOf({ lease: name, ...step }: StoreStep): TxnRequest["steps"][number] {
  const key = keyOf(step.key);
  if (step.kind === "append")
    return { ...step, key, value: keyOf(step.value), contentType, valueBytesMax: 2 ** 20 };
  if (step.kind !== "put") return { ...step, key };
  const lease = leaseIdOf(name ?? "");
  return { ...step, key, value: keyOf(step.value), contentType, ...(lease === undefined ? {} : { lease }) };
}

/** @param outcome - undefined if the connection broke */
export function outcomeOf(outcome: TxnOutcome | undefined): StoreOutcome {
  if (outcome?.kind !== "ran") return outcomeOfFailure(outcome);
  const { answer } = outcome;
  if (answer.kind === "failed") return { kind: "stopped", held: answer.succeeded };
  const results = answer.results.flatMap((result) => (result.kind === "refused" ? [] : resultOf(result)));
  if (results.length < answer.results.length) return { kind: "stopped", held: true };
  return { kind: "ran", held: answer.kind === "series" || answer.succeeded, results };
}

export function outcomeOfFailure(failure: Failure | undefined): StoreOutcome {
  if (failure === undefined) return { kind: "unknown" };
  if (failure.code === "no_such_lease") return { kind: "stopped", held: true };
  return { kind: failure.outcome === "not_applied" ? "notApplied" : "unknown" };
}

function resultOf(result: TxnOpResult): KeyResponse {
  return result.kind === "found" ? resultOfRead(result.stored) : result;
}

export function resultOfRead(stored: StoredValue | undefined): KeyResponse {
  if (stored === undefined) return { kind: "absent" };
  return { kind: "found", revision: stored.revision, value: textOf(stored.value) };
}
