import {
  type Answer,
  assignedRevisions,
  type Call,
  type KeyAnswer,
  type KeyCall,
  type Operation,
  type Transaction,
} from "./history.ts";
import { isCount } from "./values.ts";

/** An instant on the time line of a history: `order` decides within the same ms. */
export interface Instant {
  readonly ms: number;
  readonly order: number;
}

/** What an operation did to one key; `told` is undefined where nobody heard. */
export interface Part {
  readonly key: string;
  readonly call: KeyCall;
  readonly observed: KeyAnswer | undefined;
}

/** What an operation did, to be placed once between `from` and `to`. */
export interface Effect {
  readonly operation: Operation;
  readonly from: Instant;
  /** Absent: at any later time. */
  readonly to: Instant | undefined;
  readonly parts: readonly Part[];
  readonly guard: Transaction["guard"];
  /** Whether the guard held. */
  readonly held: boolean;
  /** The first revision that it gave; undefined: it gave none that is known. */
  readonly revision: number | undefined;
  /** Where it finds nothing to change now, it may still find something later. */
  readonly mayWait: boolean;
  /** It stands behind the write with this revision; 0: anywhere. */
  readonly floor: number;
}

/** Operations of unknown outcome that can replace each other, in order of their calls: each takes effect once or never. */
export interface Unresolved {
  readonly effects: readonly Effect[];
}

export interface Effects {
  /** In order of `from`. */
  readonly effects: readonly Effect[];
  /** Those that gave a revision, in the order of these. */
  readonly writes: readonly Effect[];
  readonly unresolved: readonly Unresolved[];
}

export interface Contradiction {
  readonly why: string;
  readonly around: readonly Operation[];
}

/**
 * Finds out what each operation did. A put of unknown outcome whose value was read by anybody is known to have
 * happened, and with which revision. Answers that contradict each other whatever the order are found here.
 */
export function effectsOf(operations: readonly Operation[], clockDriftMax: number): Effects | Contradiction {
  const seen = valuesSeen(operations);
  if ("why" in seen) return seen;
  const effects: Effect[] = [];
  const classes = new Map<string, Effect[]>();
  for (const operation of [...operations].sort((a, b) => compareInstants(a.called, b.called))) {
    const answer: Answer = operation.answer ?? { kind: "unknown" };
    if (answer.kind === "noAnswer" || answer.kind === "notApplied") continue;
    if (answer.kind !== "unknown") {
      const problem = stalenessProblem(operation.call, answer);
      if (problem !== undefined) return { why: problem, around: [operation] };
      effects.push(effectOf(operation, partsOf(operation, answer), clockDriftMax));
      continue;
    }
    const parts = partsOf(operation, answer).map((part) => ({
      ...part,
      observed: inferFromReads(part, seen.revisions),
    }));
    const effect = { ...effectOf(operation, parts, clockDriftMax), to: undefined };
    if (effect.revision !== undefined) {
      effects.push(effect);
      continue;
    }
    // What nobody saw may have been any value, but for a number that others count on from.
    const name = JSON.stringify([effect.guard, parts], (field, value) =>
      field === "value" && !isCount(value) ? "" : value,
    );
    const others = classes.get(name);
    if (others === undefined) classes.set(name, [effect]);
    else others.push(effect);
  }
  return sorted(
    effects,
    [...classes.values()].map((alike) => ({ effects: alike })),
  );
}

function inferFromReads({ call }: Part, revisions: ReadonlyMap<string, number>): KeyAnswer | undefined {
  const revision = call.kind === "put" ? revisions.get(call.value) : undefined;
  return revision === undefined ? undefined : { kind: "put", revision };
}

function sorted(effects: Effect[], unresolved: Unresolved[]): Effects | Contradiction {
  effects.sort((a, b) => compareInstants(a.from, b.from));
  const given = effects.flatMap(({ operation, parts }) =>
    parts.flatMap(({ observed }) => assignedRevisions(observed)).map((revision) => ({ operation, revision })),
  );
  given.sort((a, b) => a.revision - b.revision);
  for (let i = 1; i < given.length; i++) {
    const [a, b] = [given[i - 1], given[i]];
    if (a !== undefined && b !== undefined && a.revision === b.revision)
      return { why: `two writes have revision ${a.revision}`, around: [a.operation, b.operation] };
  }
  const writes = effects.filter(({ revision }) => revision !== undefined);
  writes.sort((a, b) => (a.revision ?? 0) - (b.revision ?? 0));
  // A revision of the shard as one of this register.
  const floorOf = (floor: number): number =>
    given.reduce((last, { revision }) => (revision <= floor ? revision : last), 0);
  const floored = effects.map((effect) =>
    effect.floor === 0 ? effect : { ...effect, floor: floorOf(effect.floor) },
  );
  return { effects: floored, writes, unresolved };
}

/** The revision under which each value was read, after checks that need no order. */
function valuesSeen(
  operations: readonly Operation[],
): { readonly revisions: ReadonlyMap<string, number> } | Contradiction {
  const putters = new Map<
    string,
    { readonly operation: Operation; readonly observed: KeyAnswer | undefined }
  >();
  for (const operation of operations) {
    for (const { call, observed } of partsOf(operation, operation.answer ?? { kind: "unknown" }))
      if (call.kind === "put") putters.set(call.value, { operation, observed });
  }
  const revisions = new Map<string, number>();
  for (const operation of operations) {
    for (const { observed } of partsOf(operation, operation.answer ?? { kind: "unknown" })) {
      if (observed?.kind !== "found" || isCount(observed.value)) continue;
      const putter = putters.get(observed.value);
      if (putter === undefined) return { why: "a value was read that nobody wrote", around: [operation] };
      const around = [putter.operation, operation];
      const why = whyUnreadable(putter.operation.answer, putter.observed);
      if (why !== undefined) return { why, around };
      const revision =
        putter.observed?.kind === "put" ? putter.observed.revision : revisions.get(observed.value);
      if (revision !== undefined && revision !== observed.revision)
        return { why: "one write was seen under two revisions, so it was applied twice", around };
      revisions.set(observed.value, observed.revision);
    }
  }
  return { revisions };
}

/** Why nobody can have read what was put with this answer. */
function whyUnreadable(answer: Answer | undefined, observed: KeyAnswer | undefined): string | undefined {
  if (answer?.kind === "notApplied") return "a value was read whose write was said not to be applied (R24)";
  return observed?.kind === "conditionFailed"
    ? "a value was read whose write was said to have failed its condition"
    : undefined;
}

/** What an answer says against its call alone. */
function stalenessProblem(call: Call, answer: Answer): string | undefined {
  const stalenessMs = answer.kind === "found" || answer.kind === "absent" ? answer.stalenessMs : undefined;
  if (call.kind !== "staleGet" || call.maxStalenessMs === undefined || stalenessMs === undefined)
    return undefined;
  return stalenessMs > call.maxStalenessMs ? "a stale read is older than was asked for (R19)" : undefined;
}

/** Each key with what was asked of it and what it said; unfit for those who were told that nothing happened. */
export function partsOf({ key, call }: Operation, answer: Answer): readonly Part[] {
  if (call.kind !== "transaction") {
    const isPlain = call.kind === "leaderGet" || call.kind === "staleGet";
    return [{ key, call: isPlain ? { kind: "get" } : call, observed: isOfKey(answer) ? answer : undefined }];
  }
  if (answer.kind === "stopped") {
    const part = call.parts[answer.part];
    return part === undefined ? [] : [{ ...part, observed: answer.answer }];
  }
  if (answer.kind !== "ran") return call.parts.map((part) => ({ ...part, observed: undefined }));
  return call.parts.map((part, i) => ({
    key: part.key,
    call: answer.held ? part.call : { kind: "get" },
    observed: answer.answers[i],
  }));
}

function isOfKey(answer: Answer): answer is KeyAnswer {
  return !["ran", "stopped", "cleared", "notApplied", "unknown", "noAnswer"].includes(answer.kind);
}

function effectOf(operation: Operation, parts: readonly Part[], clockDriftMax: number): Effect {
  const { call, answer } = operation;
  const isStopped = answer?.kind === "stopped";
  const [revision] = parts.flatMap(({ observed }) => assignedRevisions(observed));
  return {
    operation,
    from: fromOf(operation, clockDriftMax),
    to: operation.returned,
    parts,
    // What part of a transaction that was stopped comes behind its guard.
    guard: call.kind === "transaction" && !isStopped ? call.guard : undefined,
    held: answer?.kind !== "ran" || answer.held,
    revision,
    mayWait: answer?.kind === "cleared",
    floor: call.kind === "staleGet" ? (call.minRevision ?? 0) : 0,
  };
}

/** A stale answer may be as old as it says: its span begins that much earlier. */
function fromOf({ called, answer }: Operation, clockDriftMax: number): Instant {
  const stalenessMs = answer?.kind === "found" || answer?.kind === "absent" ? (answer.stalenessMs ?? 0) : 0;
  return stalenessMs <= 0 ? called : { ms: called.ms - stalenessMs * (1 + clockDriftMax), order: -1 };
}

export function compareInstants(a: Instant, b: Instant): number {
  return a.ms - b.ms || a.order - b.order;
}
