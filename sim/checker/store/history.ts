/**
 * The history of the store as a whole. Every operation is a transaction: a plain write has one step, a snapshot is a
 * read-only transaction that lasts as long as the request that opened it, and a range read is a count with one read per
 * key found. A lease is a key with a TTL.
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

export type StoreStep = (KeyCall | { readonly kind: "append"; readonly value: string }) & {
  readonly key: string;
  /** The lease to which a put attaches the key. The put fails unless the lease exists. */
  readonly lease?: string;
};

export interface StoreCall {
  /** If all conditions hold, `steps` runs; otherwise `otherwise` runs. */
  readonly conditions: readonly StoreCondition[];
  readonly steps: readonly StoreStep[];
  readonly otherwise: readonly StoreStep[];
}

export type StoreOutcome =
  /** A step without a result is not compared with the model. */
  | { readonly kind: "ran"; readonly held: boolean; readonly results: readonly (KeyResponse | undefined)[] }
  /** Nothing was applied, because a step of the chosen branch failed. */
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
export function unconditional(...steps: readonly StoreStep[]): StoreCall {
  return { conditions: [], steps, otherwise: [] };
}

/** Returns the steps that the operation is known to have applied, each with its result. */
export function appliedSteps({
  call,
  outcome,
}: StoreOperation): readonly { readonly step: StoreStep; readonly result: KeyResponse | undefined }[] {
  if (outcome?.kind !== "ran") return [];
  return (outcome.held ? call.steps : call.otherwise).map((step, i) => ({
    step,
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
  const list = (steps: readonly StoreStep[]): string => steps.map(describeStep).join(", ") || "nothing";
  const conditions = call.conditions.map(describeCondition).join(" and ");
  const otherwise = call.otherwise.length === 0 ? "" : `; else ${list(call.otherwise)}`;
  const request = `${conditions === "" ? "" : `if ${conditions}: `}${list(call.steps)}${otherwise}`;
  const span = `[${called.ms.toFixed(2)}…${returned?.ms.toFixed(2) ?? ""}]`;
  return `#${id} ${client} ${request} → ${describeOutcome(operation)} ${span}`;
}

function describeStep(step: StoreStep): string {
  if (step.kind === "append") return `append ${JSON.stringify(step.value)} to ${step.key}`;
  return `${describeCall(step.key, step)}${step.lease === undefined ? "" : ` under ${step.lease}`}`;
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
  const branch = call.conditions.length === 0 ? [] : [outcome.held ? "held" : "did not hold"];
  const results = outcome.kind === "ran" ? outcome.results.map(describeResponse) : ["a step failed"];
  return [...branch, ...results].join("; ");
}
