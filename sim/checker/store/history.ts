/**
 * The history of the store as a whole. Every operation is a transaction: a plain write changes one key, a
 * snapshot is a read-only transaction that lasts as long as the request that opened it, and a range read is a
 * count with one read per key found. A lease is a key with a TTL.
 * @module
 */
import { describeCall, describeResponse, type KeyCall, type KeyResponse, type Moment } from "../history.ts";

export type StoreCondition =
  /** Revision 0 requires the key to be absent. */
  | { readonly kind: "revision"; readonly key: string; readonly revision: number }
  | { readonly kind: "value"; readonly key: string; readonly value: string }
  | { readonly kind: "exists"; readonly key: string; readonly exists: boolean }
  /** The number of keys from `start` up to, but not including, `end`. */
  | { readonly kind: "count"; readonly start: string; readonly end: string; readonly count: number }
  /** No key is attached to the lease `key`. */
  | { readonly kind: "unused"; readonly key: string };

export type StoreTxnOp = (KeyCall | { readonly kind: "append"; readonly value: string }) & {
  readonly key: string;
  /** The lease to which a put attaches the key. The put fails unless the lease exists. */
  readonly lease?: string;
};

export interface StoreCall {
  /** If all conditions hold, `then` runs; otherwise `else` runs. */
  readonly if: readonly StoreCondition[];
  readonly then: readonly StoreTxnOp[];
  readonly else: readonly StoreTxnOp[];
}

export type StoreOutcome =
  /** An operation without a result is not compared with the model. */
  | {
      readonly kind: "applied";
      readonly held: boolean;
      readonly results: readonly (KeyResponse | undefined)[];
    }
  /** Nothing was applied, because an operation of the chosen branch failed. */
  | { readonly kind: "stopped"; readonly held: boolean }
  /** The call has not taken effect and never will (R24). */
  | { readonly kind: "notApplied" }
  /** The call may have taken effect, may do so at any later time, or may never do so. */
  | { readonly kind: "unknown" };

export interface StoreOperation {
  readonly id: number;
  readonly client: string;
  readonly call: StoreCall;
  readonly called: Moment;
  /** Unset while the call is in flight, which counts as an unknown outcome. */
  returned?: Moment;
  outcome?: StoreOutcome;
}

/** Returns a call without conditions. */
export function unconditional(...ops: readonly StoreTxnOp[]): StoreCall {
  return { if: [], then: ops, else: [] };
}

/** Returns the operations that a transaction is known to have applied, each with its result. */
export function appliedOps({
  call,
  outcome,
}: StoreOperation): readonly { readonly op: StoreTxnOp; readonly result: KeyResponse | undefined }[] {
  if (outcome?.kind !== "applied") return [];
  return (outcome.held ? call.then : call.else).map((op, i) => ({
    op,
    result: outcome.results[i],
  }));
}

export function isInDoubt({ outcome }: StoreOperation): boolean {
  return outcome === undefined || outcome.kind === "unknown";
}

export function compareMoments(a: Moment, b: Moment): number {
  return a.ms === b.ms ? a.order - b.order : a.ms - b.ms;
}

/** Formats an operation as one line: `#3 c1 if a exists: put b=1 → revision 18 [120.50…133.00]`. */
export function describeStoreOperation(operation: StoreOperation): string {
  const { id, client, call, called, returned } = operation;
  const list = (ops: readonly StoreTxnOp[]): string => ops.map(describeOp).join(", ") || "nothing";
  const conditions = call.if.map(describeCondition).join(" and ");
  const elseOps = call.else.length === 0 ? "" : `; else ${list(call.else)}`;
  const request = `${conditions === "" ? "" : `if ${conditions}: `}${list(call.then)}${elseOps}`;
  const span = `[${called.ms.toFixed(2)}…${returned?.ms.toFixed(2) ?? ""}]`;
  return `#${id} ${client} ${request} → ${describeOutcome(operation)} ${span}`;
}

function describeOp(op: StoreTxnOp): string {
  if (op.kind === "append") return `append ${JSON.stringify(op.value)} to ${op.key}`;
  return `${describeCall(op.key, op)}${op.lease === undefined ? "" : ` under ${op.lease}`}`;
}

function describeCondition(condition: StoreCondition): string {
  switch (condition.kind) {
    case "revision":
      return `${condition.key} is at ${condition.revision}`;
    case "value":
      return `${condition.key}=${condition.value}`;
    case "exists":
      return `${condition.key} ${condition.exists ? "exists" : "is absent"}`;
    case "count":
      return `[${condition.start}, ${condition.end}) has ${condition.count} keys`;
    default:
      return `${condition.key} has no keys`;
  }
}

function describeOutcome({ call, outcome = { kind: "unknown" } }: StoreOperation): string {
  if (outcome.kind === "unknown" || outcome.kind === "notApplied") return outcome.kind;
  const branch = call.if.length === 0 ? [] : [outcome.held ? "held" : "did not hold"];
  const results =
    outcome.kind === "applied" ? outcome.results.map(describeResponse) : ["an operation failed"];
  return [...branch, ...results].join("; ");
}
