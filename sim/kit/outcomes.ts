/** Translates router requests and outcomes into history calls and responses. @module */
import type { StoredValue, TxnOpRejection, TxnOpResult, TxnResult } from "#proto";
import type { TxnRequest } from "#router/routing";
import type { Call, CallResponse, KeyCall, KeyResponse } from "../checker/history.ts";
import { contentOf } from "./contents.ts";

/** A call and its response. A missing response means that the outcome is unknown. */
export interface Exchange {
  readonly key: string;
  readonly call: Call;
  readonly answer?: CallResponse;
}

export function responseOfStored(stored: StoredValue): KeyResponse {
  const { revision, expiresMs } = stored;
  return {
    kind: "found",
    revision,
    value: contentOf(stored),
    ...(expiresMs === undefined ? {} : { expiresMs }),
  };
}

export interface NamedOp {
  readonly key: string;
  readonly call: KeyCall;
}

export function namedOp(step: TxnRequest["steps"][number], keyOf: (key: Uint8Array) => string): NamedOp {
  const { key: bytes, keyspace: _keyspace, ...call } = step;
  const key = keyOf(bytes);
  if (call.kind === "replace" && call.lifetime.kind === "kept") {
    const condition = call.condition === undefined ? {} : { condition: call.condition };
    return { key, call: { kind: "put", value: contentOf(call), keepsTtl: true, ...condition } };
  }
  if (call.kind === "replace" || call.kind === "append" || call.kind === "expire" || call.kind === "mark")
    throw new Error(`the test cluster serves only HTTP, which has no ${call.kind} operation`);
  if (call.kind === "members" || call.kind === "evict")
    throw new Error(`the ${call.kind} operation is internal to leases`);
  if (call.kind !== "put") return { key, call };
  const { value: _, contentType: __, ...rest } = call;
  return { key, call: { ...rest, value: contentOf(call) } };
}

/** The two branches of a transaction. Each operation is checked on its own key, during the transaction's request. */
export interface NamedTxn {
  readonly steps: readonly NamedOp[];
  readonly otherwise: readonly NamedOp[];
}

export function exchangesOfResult({ steps, otherwise }: NamedTxn, result: TxnResult): readonly Exchange[] {
  const chosen = result.kind === "series" || result.succeeded ? steps : otherwise;
  if (result.kind !== "failed") return chosen.flatMap((step, i) => exchangesOfOp(step, result.results[i]));
  const step = chosen[result.step];
  // If an earlier operation wrote the key, the failure describes a state that never took effect.
  if (step === undefined || chosen.slice(0, result.step).some(({ key }) => key === step.key)) return [];
  return exchangesOfOp(step, { ...result, kind: "refused" });
}

function exchangesOfOp(step: NamedOp, result: TxnOpResult | TxnOpRejection | undefined): readonly Exchange[] {
  if (result === undefined) return [];
  if (result.kind !== "refused") return [{ ...step, answer: responseOfOp(result) }];
  const { reason, revision } = result;
  if (reason === "not_found") return [{ ...step, answer: { kind: "absent" } }];
  // The history does not model increments that fail on a non-numeric value or on overflow.
  return reason === "precondition_failed" ? [{ ...step, answer: { kind: "conditionFailed", revision } }] : [];
}

function responseOfOp(result: TxnOpResult): KeyResponse {
  return result.kind === "found" ? responseOfStored(result.stored) : result;
}
