import {
  type Condition,
  commandKeyspace,
  commandProgram,
  concatBytes,
  dateMsMax,
  decodeProgram,
  encodeProgramAnswer,
  equalBytes,
  type Guard,
  type Lifetime,
  latin1Of,
  type Program,
  type ProgramAnswer,
  programKeys,
  type Step,
  type StepFailure,
  type StepRefusal,
  type StepResult,
  type StoredValue,
} from "#proto";
import type { Effect } from "../dedup/sessions/effect.ts";
import { conditionHolds } from "./conditions.ts";
import { Draft } from "./draft.ts";
import type { Operation } from "./operations.ts";

/** Bytes of values that one program may read: its answer is kept for its copies. */
export const readBytesMax: number = 4 * 2 ** 20;

/** All or nothing. What cannot be done is an answer like any other: its copies get it, too (R22). */
export function run(operation: Operation): Extract<Effect, { kind: "ran" }> {
  const answer = answerOf(decodeProgram(commandProgram(operation.command)), operation);
  const { clockMicros } = operation.shard;
  return { kind: "ran", revision: clockMicros, answer: encodeProgramAnswer(answer), replayed: false };
}

function answerOf(program: Program, { command, shard, tx, wallMicros }: Operation): ProgramAnswer {
  const keyspace = commandKeyspace(command);
  if (!programKeys(program).every((key) => shard.holds(keyspace, key))) return { kind: "cross_shard" };
  const draft = new Draft(shard, keyspace, tx);
  const nowMs = Math.floor(wallMicros / 1000);
  const runner = new StepRunner(draft, nowMs);
  if (program.isSeries === true) return seriesOf(program.steps, draft, runner);
  const succeeded = program.guards.every((guard) => guardHolds(guard, draft, nowMs));
  if (program.isLenient === true && succeeded) return lenientOf(program.steps, draft, runner);
  const results: StepResult[] = [];
  for (const step of succeeded ? program.steps : program.otherwise) {
    const result = runner.run(step);
    if (typeof result !== "string") {
      results.push(result);
      continue;
    }
    return { ...refusal(result, step, draft), kind: "failed", succeeded, step: results.length };
  }
  draft.commit();
  return { kind: "done", succeeded, results };
}

function seriesOf(steps: readonly Step[], draft: Draft, runner: StepRunner): ProgramAnswer {
  const results = steps.map((step): StepResult | StepRefusal => {
    const result = runner.run(step);
    if (typeof result === "string") return refusal(result, step, draft);
    draft.commit();
    return result;
  });
  return { kind: "series", results };
}

function lenientOf(steps: readonly Step[], draft: Draft, runner: StepRunner): ProgramAnswer {
  const results: (StepResult | StepRefusal)[] = [];
  for (const [index, step] of steps.entries()) {
    const result = runner.run(step);
    if (result === "request_too_large")
      return { ...refusal(result, step, draft), kind: "failed", succeeded: true, step: index };
    results.push(typeof result === "string" ? refusal(result, step, draft) : result);
  }
  draft.commit();
  return { kind: "series", results };
}

function refusal(reason: StepFailure, { key }: Step, draft: Draft): StepRefusal {
  return { kind: "refused", reason, revision: draft.get(key)?.revision ?? 0 };
}

function guardHolds(guard: Guard, draft: Draft, nowMs: number): boolean {
  if (guard.kind === "unmodified") return draft.isUnmodified(guard.key, guard.revision, nowMs);
  const present = draft.get(guard.key);
  switch (guard.kind) {
    case "revision":
      return (present?.revision ?? 0) === guard.revision;
    case "value":
      return present !== undefined && equalBytes(present.value, guard.value);
    default:
      return (present !== undefined) === guard.exists;
  }
}

class StepRunner {
  readonly #draft: Draft;
  /** The leader's wall clock, never a revision: those may be ahead of it (R25). */
  readonly #nowMs: number;
  #readBytes = 0;

  constructor(draft: Draft, nowMs: number) {
    this.#draft = draft;
    this.#nowMs = nowMs;
  }

  /** Why it cannot be done, or what it comes to. */
  run(step: Step): StepResult | StepFailure {
    if (step.kind === "mark") return { kind: "touched", revision: this.#draft.mark(step.key, this.#nowMs) };
    const present = this.#draft.get(step.key);
    switch (step.kind) {
      case "get":
        return this.#get(present);
      case "put":
        return holds(step.condition, present) ? this.#put(step) : "precondition_failed";
      case "delete":
        return holds(step.condition, present) ? this.#delete(step.key, present) : "precondition_failed";
      case "increment":
        return this.#increment(step, present);
      case "touch":
        return this.#touch(step, present);
      case "replace":
        return this.#replace(step, present);
      case "append":
        return this.#append(step, present);
      default:
        return this.#expire(step, present);
    }
  }

  #get(present: StoredValue | undefined): StepResult | StepFailure {
    if (present === undefined) return { kind: "absent" };
    this.#readBytes += present.value.length;
    return this.#readBytes > readBytesMax ? "request_too_large" : { kind: "found", stored: present };
  }

  #put({ key, value, contentType, ttlMs }: Extract<Step, { kind: "put" }>): StepResult {
    const revision = this.#draft.nextRevision();
    this.#draft.set(key, { revision, contentType, value, ...this.#expiry(ttlMs) });
    return { kind: "put", revision };
  }

  #delete(key: Uint8Array, present: StoredValue | undefined): StepResult {
    const revision = this.#draft.nextRevision();
    if (present !== undefined) this.#draft.set(key, undefined);
    return { kind: "deleted", deleted: present !== undefined, revision };
  }

  #increment(
    { key, by, ttlMs }: Extract<Step, { kind: "increment" }>,
    present: StoredValue | undefined,
  ): StepResult | StepFailure {
    const before = present === undefined ? 0 : numberIn(present.value);
    if (before === undefined) return "not_a_number";
    // Both are safe integers, so their sum is exact, or too large either way.
    const value = before + by;
    if (!Number.isSafeInteger(value)) return "out_of_range";
    const revision = this.#draft.nextRevision();
    const expiry = present === undefined ? this.#expiry(ttlMs) : expiryField(present.expiresMs);
    this.#draft.set(key, {
      revision,
      contentType: "text/plain",
      value: Buffer.from(String(value)),
      ...expiry,
    });
    return { kind: "counted", value, revision, ...expiry };
  }

  /** Its value and revision stay. */
  #touch(
    { key, ttlMs, condition }: Extract<Step, { kind: "touch" }>,
    present: StoredValue | undefined,
  ): StepResult | StepFailure {
    if (!holds(condition, present)) return "precondition_failed";
    if (present === undefined) return "not_found";
    const expiresMs = this.#nowMs + ttlMs;
    this.#draft.set(key, { ...present, expiresMs });
    return { kind: "touched", revision: present.revision, expiresMs };
  }

  #replace(
    { key, value, contentType, lifetime, condition, compare }: Extract<Step, { kind: "replace" }>,
    present: StoredValue | undefined,
  ): StepResult | StepFailure {
    const isEqual =
      present !== undefined && compare !== undefined && equalBytes(present.value, compare.value);
    if (!holds(condition, present) || (compare !== undefined && isEqual !== compare.equal))
      return "precondition_failed";
    if (this.#isOver(lifetime)) return this.#delete(key, present);
    const expiresMs = this.#endOf(lifetime, present);
    const revision = this.#draft.nextRevision();
    this.#draft.set(key, { revision, contentType, value, ...expiryField(expiresMs) });
    return { kind: "put", revision };
  }

  #append(
    { key, value, contentType, valueBytesMax }: Extract<Step, { kind: "append" }>,
    present: StoredValue | undefined,
  ): StepResult | StepFailure {
    const whole = present === undefined ? value : concatBytes(present.value, value);
    if (whole.length > valueBytesMax) return "value_too_large";
    const revision = this.#draft.nextRevision();
    this.#draft.set(key, { contentType, ...present, revision, value: whole });
    return { kind: "counted", value: whole.length, revision, ...expiryField(present?.expiresMs) };
  }

  /** As with a touch, value and revision stay. */
  #expire(
    { key, lifetime, ifEnding, ifMoved }: Extract<Step, { kind: "expire" }>,
    present: StoredValue | undefined,
  ): StepResult | StepFailure {
    if (present === undefined) return "not_found";
    if (ifEnding !== undefined && ifEnding !== (present.expiresMs !== undefined))
      return "precondition_failed";
    const expiresMs = this.#endOf(lifetime, present);
    if (ifMoved !== undefined && ifMoved !== moved(present.expiresMs, expiresMs))
      return "precondition_failed";
    if (this.#isOver(lifetime)) return this.#delete(key, present);
    const { expiresMs: _, ...endless } = present;
    this.#draft.set(key, { ...endless, ...expiryField(expiresMs) });
    return { kind: "touched", revision: present.revision, ...expiryField(expiresMs) };
  }

  #endOf(lifetime: Lifetime, present: StoredValue | undefined): number | undefined {
    switch (lifetime.kind) {
      case "endless":
        return undefined;
      case "kept":
        return present?.expiresMs;
      case "for":
        return Math.min(this.#nowMs + lifetime.ms, dateMsMax);
      default:
        return lifetime.ms;
    }
  }

  /** What is kept may be past its time, too, and goes as it would have (R26). */
  #isOver(lifetime: Lifetime): boolean {
    return lifetime.kind === "until" && lifetime.ms <= this.#nowMs;
  }

  #expiry(ttlMs: number | undefined): { expiresMs?: number } {
    return ttlMs === undefined ? {} : { expiresMs: this.#nowMs + ttlMs };
  }
}

function holds(condition: Condition | undefined, present: StoredValue | undefined): boolean {
  return condition === undefined || conditionHolds(condition, present?.revision ?? 0);
}

function expiryField(expiresMs: number | undefined): { expiresMs?: number } {
  return expiresMs === undefined ? {} : { expiresMs };
}

/** Without a time a key goes last of all. */
function moved(
  beforeMs: number = Number.POSITIVE_INFINITY,
  afterMs: number = Number.POSITIVE_INFINITY,
): "later" | "sooner" | undefined {
  if (beforeMs === afterMs) return undefined;
  return afterMs > beforeMs ? "later" : "sooner";
}

/** A safe integer in decimal, as Redis takes it: no spaces, no leading zeros. */
function numberIn(value: Uint8Array): number | undefined {
  const text = value.length > 17 ? "" : latin1Of(value);
  const number = /^(?:0|-?[1-9][0-9]*)$/.test(text) ? Number(text) : Number.NaN;
  return Number.isSafeInteger(number) ? number : undefined;
}
