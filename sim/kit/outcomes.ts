/** What users ask of keys and are told, in a history's words. @module */
import type { ProgramResult, Step, StepRefusal, StepResult, StoredValue } from "#proto";
import type { Answer, Call, KeyAnswer, KeyCall } from "../checker/history.ts";
import { contentOf } from "./contents.ts";

/** One thing asked, and what came of it; without an answer nobody knows. */
export interface Told {
  readonly key: string;
  readonly call: Call;
  readonly answer?: Answer;
}

export function answerOfStored(stored: StoredValue): KeyAnswer {
  const { revision, expiresMs } = stored;
  return {
    kind: "found",
    revision,
    value: contentOf(stored),
    ...(expiresMs === undefined ? {} : { expiresMs }),
  };
}

export interface NamedStep {
  readonly key: string;
  readonly call: KeyCall;
}

export function namedStep(step: Step, keyOf: (key: Uint8Array) => string): NamedStep {
  const { key: bytes, ...call } = step;
  const key = keyOf(bytes);
  if (call.kind === "replace" && call.lifetime.kind === "kept") {
    const condition = call.condition === undefined ? {} : { condition: call.condition };
    return { key, call: { kind: "put", value: contentOf(call), keepsTtl: true, ...condition } };
  }
  if (call.kind === "replace" || call.kind === "append" || call.kind === "expire" || call.kind === "mark")
    throw new Error(`a test cluster speaks HTTP alone, which has no ${call.kind}`);
  if (call.kind !== "put") return { key, call };
  const { value: _, contentType: __, ...rest } = call;
  return { key, call: { ...rest, value: contentOf(call) } };
}

/** The parts of a program that matter to a history. */
export interface NamedProgram {
  /** A guard that a history knows, where there is one alone. */
  readonly guard?: { readonly key: string; readonly revision: number };
  readonly steps: readonly NamedStep[];
  readonly otherwise: readonly NamedStep[];
  readonly isSeries: boolean;
}

/** What may have been done where nobody was told. */
export function toldNothing({ guard, steps, otherwise, isSeries }: NamedProgram): readonly Told[] {
  const unknown = { kind: "unknown" } as const;
  return isSeries ? steps : [...joined(steps, unknown, guard), ...joined(otherwise, unknown, undefined)];
}

export function toldOfResult(program: NamedProgram, result: ProgramResult): readonly Told[] {
  const { steps, otherwise, guard } = program;
  if (result.kind === "series") {
    return steps.flatMap((step, i) => toldOfStep(step, result.results[i]));
  }
  const chosen = result.succeeded ? steps : otherwise;
  if (result.kind === "failed") {
    const step = chosen[result.step];
    return step === undefined ? [] : toldOfStep(step, { ...result, kind: "refused" });
  }
  const answers = result.results.map(answerOfStep);
  const isReading = chosen.every(({ call }) => call.kind === "get");
  if (result.succeeded) return joined(chosen, { kind: "ran", held: true, answers }, guard);
  if (isReading) return joined(chosen, { kind: "ran", held: false, answers }, guard);
  return joined(chosen, { kind: "ran", held: true, answers }, undefined);
}

function joined(parts: readonly NamedStep[], answer: Answer, guard: NamedProgram["guard"]): readonly Told[] {
  const [first] = parts;
  if (first === undefined) return [];
  if (parts.length === 1 && guard === undefined) {
    return [{ ...first, answer: answer.kind === "ran" ? (answer.answers[0] ?? answer) : answer }];
  }
  const call: Call = { kind: "transaction", parts, ...(guard === undefined ? {} : { guard }) };
  return [{ key: first.key, call, answer }];
}

function toldOfStep(step: NamedStep, result: StepResult | StepRefusal | undefined): readonly Told[] {
  if (result === undefined) return [];
  if (result.kind !== "refused") return [{ ...step, answer: answerOfStep(result) }];
  const { reason, revision } = result;
  if (reason === "not_found") return [{ ...step, answer: { kind: "absent" } }];
  // Of a value that is no number, or has no room for more, a history knows nothing.
  return reason === "precondition_failed" ? [{ ...step, answer: { kind: "conditionFailed", revision } }] : [];
}

function answerOfStep(result: StepResult): KeyAnswer {
  return result.kind === "found" ? answerOfStored(result.stored) : result;
}
