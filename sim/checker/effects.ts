import {
  type Answer,
  type Call,
  type KeyAnswer,
  type KeyCall,
  type Operation,
  revisionsGiven,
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
  readonly told: KeyAnswer | undefined;
}

/** What an operation did, to be placed once between `from` and `to`. */
export interface Deed {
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
  readonly deeds: readonly Deed[];
}

export interface Deeds {
  /** In order of `from`. */
  readonly deeds: readonly Deed[];
  /** Those that gave a revision, in the order of these. */
  readonly writes: readonly Deed[];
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
export function deedsOf(operations: readonly Operation[], clockDriftMax: number): Deeds | Contradiction {
  const seen = valuesSeen(operations);
  if ("why" in seen) return seen;
  const deeds: Deed[] = [];
  const classes = new Map<string, Deed[]>();
  for (const operation of [...operations].sort((a, b) => compareInstants(a.called, b.called))) {
    const answer: Answer = operation.answer ?? { kind: "unknown" };
    if (answer.kind === "noAnswer" || answer.kind === "notApplied") continue;
    if (answer.kind !== "unknown") {
      const problem = boundProblem(operation.call, answer);
      if (problem !== undefined) return { why: problem, around: [operation] };
      deeds.push(deedOf(operation, partsOf(operation, answer), clockDriftMax));
      continue;
    }
    const parts = partsOf(operation, answer).map((part) => ({
      ...part,
      told: toldBySight(part, seen.revisions),
    }));
    const deed = { ...deedOf(operation, parts, clockDriftMax), to: undefined };
    if (deed.revision !== undefined) {
      deeds.push(deed);
      continue;
    }
    // What nobody saw may have been any value, but for a number that others count on from.
    const name = JSON.stringify([deed.guard, parts], (field, value) =>
      field === "value" && !isCount(value) ? "" : value,
    );
    const others = classes.get(name);
    if (others === undefined) classes.set(name, [deed]);
    else others.push(deed);
  }
  return sorted(
    deeds,
    [...classes.values()].map((alike) => ({ deeds: alike })),
  );
}

function toldBySight({ call }: Part, revisions: ReadonlyMap<string, number>): KeyAnswer | undefined {
  const revision = call.kind === "put" ? revisions.get(call.value) : undefined;
  return revision === undefined ? undefined : { kind: "put", revision };
}

function sorted(deeds: Deed[], unresolved: Unresolved[]): Deeds | Contradiction {
  deeds.sort((a, b) => compareInstants(a.from, b.from));
  const given = deeds.flatMap(({ operation, parts }) =>
    parts.flatMap(({ told }) => revisionsGiven(told)).map((revision) => ({ operation, revision })),
  );
  given.sort((a, b) => a.revision - b.revision);
  for (let i = 1; i < given.length; i++) {
    const [a, b] = [given[i - 1], given[i]];
    if (a !== undefined && b !== undefined && a.revision === b.revision)
      return { why: `two writes have revision ${a.revision}`, around: [a.operation, b.operation] };
  }
  const writes = deeds.filter(({ revision }) => revision !== undefined);
  writes.sort((a, b) => (a.revision ?? 0) - (b.revision ?? 0));
  // A revision of the shard as one of this register.
  const floorOf = (floor: number): number =>
    given.reduce((last, { revision }) => (revision <= floor ? revision : last), 0);
  const floored = deeds.map((deed) => (deed.floor === 0 ? deed : { ...deed, floor: floorOf(deed.floor) }));
  return { deeds: floored, writes, unresolved };
}

/** The revision under which each value was read, after checks that need no order. */
function valuesSeen(
  operations: readonly Operation[],
): { readonly revisions: ReadonlyMap<string, number> } | Contradiction {
  const putters = new Map<string, { readonly operation: Operation; readonly told: KeyAnswer | undefined }>();
  for (const operation of operations) {
    for (const { call, told } of partsOf(operation, operation.answer ?? { kind: "unknown" }))
      if (call.kind === "put") putters.set(call.value, { operation, told });
  }
  const revisions = new Map<string, number>();
  for (const operation of operations) {
    for (const { told } of partsOf(operation, operation.answer ?? { kind: "unknown" })) {
      if (told?.kind !== "found" || isCount(told.value)) continue;
      const putter = putters.get(told.value);
      if (putter === undefined) return { why: "a value was read that nobody wrote", around: [operation] };
      const around = [putter.operation, operation];
      const why = unreadable(putter.operation.answer, putter.told);
      if (why !== undefined) return { why, around };
      const revision = putter.told?.kind === "put" ? putter.told.revision : revisions.get(told.value);
      if (revision !== undefined && revision !== told.revision)
        return { why: "one write was seen under two revisions, so it was applied twice", around };
      revisions.set(told.value, told.revision);
    }
  }
  return { revisions };
}

/** Why nobody can have read what was put with this answer. */
function unreadable(answer: Answer | undefined, told: KeyAnswer | undefined): string | undefined {
  if (answer?.kind === "notApplied") return "a value was read whose write was said not to be applied (R24)";
  return told?.kind === "conditionFailed"
    ? "a value was read whose write was said to have failed its condition"
    : undefined;
}

/** What an answer says against its call alone. */
function boundProblem(call: Call, answer: Answer): string | undefined {
  const stalenessMs = answer.kind === "found" || answer.kind === "absent" ? answer.stalenessMs : undefined;
  if (call.kind !== "staleGet" || call.maxStalenessMs === undefined || stalenessMs === undefined)
    return undefined;
  return stalenessMs > call.maxStalenessMs ? "a stale read is older than was asked for (R19)" : undefined;
}

/** Each key with what was asked of it and what it said; unfit for those who were told that nothing happened. */
export function partsOf({ key, call }: Operation, answer: Answer): readonly Part[] {
  if (call.kind !== "transaction") {
    const isPlain = call.kind === "leaderGet" || call.kind === "staleGet";
    return [{ key, call: isPlain ? { kind: "get" } : call, told: isOfKey(answer) ? answer : undefined }];
  }
  if (answer.kind === "stopped") {
    const part = call.parts[answer.part];
    return part === undefined ? [] : [{ ...part, told: answer.answer }];
  }
  if (answer.kind !== "ran") return call.parts.map((part) => ({ ...part, told: undefined }));
  return call.parts.map((part, i) => ({
    key: part.key,
    call: answer.held ? part.call : { kind: "get" },
    told: answer.answers[i],
  }));
}

function isOfKey(answer: Answer): answer is KeyAnswer {
  return !["ran", "stopped", "cleared", "notApplied", "unknown", "noAnswer"].includes(answer.kind);
}

function deedOf(operation: Operation, parts: readonly Part[], clockDriftMax: number): Deed {
  const { call, answer } = operation;
  const isStopped = answer?.kind === "stopped";
  const [revision] = parts.flatMap(({ told }) => revisionsGiven(told));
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
