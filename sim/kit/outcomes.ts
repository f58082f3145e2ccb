/** Translates router requests and outcomes into history calls and responses. @module */
import type { StoredValue, TxnOp, TxnOpRejection, TxnOpResult, TxnResult } from "#proto";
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

export function namedOp(step: TxnOp, keyOf: (key: Uint8Array) => string): NamedOp {
  const { key: bytes, ...call } = step;
  const key = keyOf(bytes);
  if (call.kind === "replace" && call.lifetime.kind === "kept") {
    const condition = call.condition === undefined ? {} : { condition: call.condition };
    return { key, call: { kind: "put", value: contentOf(call), keepsTtl: true, ...condition } };
  }
  if (call.kind === "replace" || call.kind === "append" || call.kind === "expire" || call.kind === "mark")
    throw new Error(`the test cluster serves only HTTP, which has no ${call.kind} operation`);
  if (call.kind !== "put") return { key, call };
  const { value: _, contentType: __, ...rest } = call;
  return { key, call: { ...rest, value: contentOf(call) } };
}

/** The parts of a transaction that the history records. */
export interface NamedTxn {
  /** Set only if the transaction has exactly one comparison, on a revision. The history cannot express others. */
  readonly guard?: { readonly key: string; readonly revision: number };
  readonly steps: readonly NamedOp[];
  readonly otherwise: readonly NamedOp[];
  readonly isSeries: boolean;
}

/** Returns everything that a transaction of unknown outcome may have done. */
export function exchangesInDoubt({ guard, steps, otherwise, isSeries }: NamedTxn): readonly Exchange[] {
  const unknown = { kind: "unknown" } as const;
  return isSeries ? steps : [...joined(steps, unknown, guard), ...joined(otherwise, unknown, undefined)];
}

export function exchangesOfResult(txn: NamedTxn, result: TxnResult): readonly Exchange[] {
  const { steps, otherwise, guard } = txn;
  if (result.kind === "series") {
    return steps.flatMap((step, i) => exchangesOfOp(step, result.results[i]));
  }
  const chosen = result.succeeded ? steps : otherwise;
  if (result.kind === "failed") {
    const step = chosen[result.step];
    return step === undefined ? [] : exchangesOfOp(step, { ...result, kind: "refused" });
  }
  const responses = result.results.map(responseOfOp);
  const isReading = chosen.every(({ call }) => call.kind === "get");
  if (result.succeeded) return joined(chosen, { kind: "ran", held: true, responses }, guard);
  if (isReading) return joined(chosen, { kind: "ran", held: false, responses }, guard);
  return joined(chosen, { kind: "ran", held: true, responses }, undefined);
}

function joined(
  parts: readonly NamedOp[],
  response: CallResponse,
  guard: NamedTxn["guard"],
): readonly Exchange[] {
  const [first] = parts;
  if (first === undefined) return [];
  if (parts.length === 1 && guard === undefined) {
    return [{ ...first, answer: response.kind === "ran" ? (response.responses[0] ?? response) : response }];
  }
  const call: Call = { kind: "transaction", parts, ...(guard === undefined ? {} : { guard }) };
  return [{ key: first.key, call, answer: response }];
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
