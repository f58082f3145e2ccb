/** Translates router requests and outcomes into history calls and responses. @module */
import type { StoredValue, TxnOpResult, TxnOpSuccess, TxnResult } from "#proto";
import type { TxnRequest } from "#router/routing";
import type { Call, CallResponse, KeyCall, KeyResponse } from "../checker/history.ts";
import { contentOf } from "./contents.ts";

/** A call and its response. A missing response means that the outcome is unknown. */
export interface Exchange {
  readonly key: string;
  readonly call: Call;
  readonly response?: CallResponse;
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

export function namedOp(op: TxnRequest["then"][number], keyOf: (key: Uint8Array) => string): NamedOp {
  const { key: bytes, keyspace: _keyspace, ...call } = op;
  const key = keyOf(bytes);
  if (call.kind === "get" || call.kind === "delete" || call.kind === "increment") return { key, call };
  if (call.kind !== "put" && call.kind !== "touch")
    throw new Error(`the test cluster serves only HTTP, which has no ${call.kind} operation`);
  const { lifetime, condition } = call;
  const ttlMs = lifetime?.kind === "for" ? lifetime.ms : undefined;
  if (call.kind === "put") {
    const keepsTtl = lifetime?.kind === "kept" ? ({ keepsTtl: true } as const) : {};
    const put = { kind: "put", value: contentOf(call), ttlMs, condition, lease: call.lease } as const;
    return { key, call: { ...put, ...keepsTtl } };
  }
  if (ttlMs === undefined) throw new Error("the test cluster serves only HTTP, where a touch has a TTL");
  return { key, call: { kind: "touch", ttlMs, condition } };
}

/**
 * The two branches of a transaction. Each operation is checked on its own key, during the transaction's
 * request.
 */
export interface NamedTxn {
  readonly then: readonly NamedOp[];
  readonly else: readonly NamedOp[];
}

export function exchangesOfResult(txn: NamedTxn, result: TxnResult): readonly Exchange[] {
  const chosen = result.succeeded ? txn.then : txn.else;
  if (result.kind === "applied") return chosen.flatMap((op, i) => exchangesOfOp(op, result.results[i]));
  const op = chosen[result.index];
  // If an earlier operation wrote the key, the failure describes a state that never took effect.
  if (op === undefined || chosen.slice(0, result.index).some(({ key }) => key === op.key)) return [];
  return exchangesOfOp(op, result.rejection);
}

function exchangesOfOp(op: NamedOp, result: TxnOpResult | undefined): readonly Exchange[] {
  if (result === undefined) return [];
  if (result.kind !== "rejected") return [{ ...op, response: responseOfOp(result) }];
  const { reason, revision } = result;
  if (reason === "not_found") return [{ ...op, response: { kind: "absent" } }];
  // The history does not model increments that fail on a non-numeric value or on overflow.
  return reason === "precondition_failed" ? [{ ...op, response: { kind: "conditionFailed", revision } }] : [];
}

function responseOfOp(result: TxnOpSuccess): KeyResponse {
  return result.kind === "found" ? responseOfStored(result.stored) : result;
}
