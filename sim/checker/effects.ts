import {
  assignedRevisions,
  type Call,
  type CallResponse,
  type KeyCall,
  type KeyResponse,
  type Operation,
  type Transaction,
} from "./history.ts";
import { isCount } from "./values.ts";

/** A point in time in a history. `order` breaks ties within one ms. */
export interface Instant {
  readonly ms: number;
  readonly order: number;
}

/**
 * The part of an operation that concerns one key. `observed` is undefined if the client got no result for it.
 */
export interface Part {
  readonly key: string;
  readonly call: KeyCall;
  readonly observed: KeyResponse | undefined;
}

/** The effect of an operation. The search must linearize it exactly once between `from` and `to`. */
export interface Effect {
  readonly operation: Operation;
  readonly from: Instant;
  /** Undefined if there is no upper bound. */
  readonly to: Instant | undefined;
  readonly parts: readonly Part[];
  readonly condition: Transaction["condition"];
  /** Whether the condition held. */
  readonly held: boolean;
  /** The first revision that the operation was assigned, if one is known. */
  readonly revision: number | undefined;
  /**
   * The effect must not be linearized eagerly: it may be a no-op in the current state but change a later one.
   */
  readonly mayWait: boolean;
  /** The effect must come after the write with this revision. 0 means no constraint. */
  readonly floor: number;
}

/** Interchangeable operations of unknown outcome, in call order. Each takes effect at most once. */
export interface Unresolved {
  readonly effects: readonly Effect[];
}

export interface Effects {
  /** Sorted by `from`. */
  readonly effects: readonly Effect[];
  /** The effects with a known revision, sorted by revision. */
  readonly writes: readonly Effect[];
  readonly unresolved: readonly Unresolved[];
}

export interface Contradiction {
  readonly why: string;
  readonly around: readonly Operation[];
}

/**
 * Derives the effect of each operation. If a put has an unknown outcome but its value was read, the put is
 * known to have happened, at the revision that was read. Also detects responses that contradict each other in
 * every order.
 */
export function effectsOf(operations: readonly Operation[], clockDriftMax: number): Effects | Contradiction {
  const seen = valuesSeen(operations);
  if ("why" in seen) return seen;
  const effects: Effect[] = [];
  const classes = new Map<string, Effect[]>();
  for (const operation of [...operations].sort((a, b) => compareInstants(a.called, b.called))) {
    const response: CallResponse = operation.response ?? { kind: "unknown" };
    if (response.kind === "noResponse" || response.kind === "notApplied") continue;
    if (response.kind !== "unknown") {
      const problem = stalenessProblem(operation.call, response);
      if (problem !== undefined) return { why: problem, around: [operation] };
      effects.push(effectOf(operation, partsOf(operation, response), clockDriftMax));
      continue;
    }
    const parts = partsOf(operation, response).map((part) => ({
      ...part,
      observed: inferFromReads(part, seen.revisions),
    }));
    const effect = { ...effectOf(operation, parts, clockDriftMax), to: undefined };
    if (effect.revision !== undefined) {
      effects.push(effect);
      continue;
    }
    // Values that were never read are interchangeable, except for numbers, on which later increments depend.
    const name = JSON.stringify([effect.condition, parts], (field, value) =>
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

function inferFromReads({ call }: Part, revisions: ReadonlyMap<string, number>): KeyResponse | undefined {
  const revision = call.kind === "put" ? revisions.get(call.value) : undefined;
  return revision === undefined ? undefined : { kind: "put", revision };
}

function sorted(effects: Effect[], unresolved: Unresolved[]): Effects | Contradiction {
  effects.sort((a, b) => compareInstants(a.from, b.from));
  const assigned = effects.flatMap(({ operation, parts }) =>
    parts.flatMap(({ observed }) => assignedRevisions(observed)).map((revision) => ({ operation, revision })),
  );
  assigned.sort((a, b) => a.revision - b.revision);
  for (let i = 1; i < assigned.length; i++) {
    const [a, b] = [assigned[i - 1], assigned[i]];
    if (a !== undefined && b !== undefined && a.revision === b.revision)
      return { why: `two writes have revision ${a.revision}`, around: [a.operation, b.operation] };
  }
  const writes = effects.filter(({ revision }) => revision !== undefined);
  writes.sort((a, b) => (a.revision ?? 0) - (b.revision ?? 0));
  // Maps a revision of the shard to the latest revision of this register at or below it.
  const floorOf = (floor: number): number =>
    assigned.reduce((last, { revision }) => (revision <= floor ? revision : last), 0);
  const floored = effects.map((effect) =>
    effect.floor === 0 ? effect : { ...effect, floor: floorOf(effect.floor) },
  );
  return { effects: floored, writes, unresolved };
}

/**
 * Returns the revision at which each value was read, after running the checks that do not depend on order.
 */
function valuesSeen(
  operations: readonly Operation[],
): { readonly revisions: ReadonlyMap<string, number> } | Contradiction {
  const putters = new Map<
    string,
    { readonly operation: Operation; readonly observed: KeyResponse | undefined }
  >();
  for (const operation of operations) {
    for (const { call, observed } of partsOf(operation, operation.response ?? { kind: "unknown" }))
      if (call.kind === "put") putters.set(call.value, { operation, observed });
  }
  const revisions = new Map<string, number>();
  for (const operation of operations) {
    for (const { observed } of partsOf(operation, operation.response ?? { kind: "unknown" })) {
      if (observed?.kind !== "found" || isCount(observed.value)) continue;
      const putter = putters.get(observed.value);
      if (putter === undefined)
        return { why: "a read returned a value that was never written", around: [operation] };
      const around = [putter.operation, operation];
      const why = whyUnreadable(putter.operation.response, putter.observed);
      if (why !== undefined) return { why, around };
      const revision =
        putter.observed?.kind === "put" ? putter.observed.revision : revisions.get(observed.value);
      if (revision !== undefined && revision !== observed.revision)
        return { why: "one write was seen at two revisions, so it was applied twice", around };
      revisions.set(observed.value, observed.revision);
    }
  }
  return { revisions };
}

/** Returns the reason why a put with this response must never be visible, if there is one. */
function whyUnreadable(
  response: CallResponse | undefined,
  observed: KeyResponse | undefined,
): string | undefined {
  if (response?.kind === "notApplied")
    return "a read returned a write that was reported as not applied (R24)";
  return observed?.kind === "conditionFailed"
    ? "a read returned a write that was reported to have failed its condition"
    : undefined;
}

/** Checks the reported staleness against the bound in the call. */
function stalenessProblem(call: Call, response: CallResponse): string | undefined {
  const stalenessMs =
    response.kind === "found" || response.kind === "absent" ? response.stalenessMs : undefined;
  if (call.kind !== "staleGet" || call.maxStalenessMs === undefined || stalenessMs === undefined)
    return undefined;
  return stalenessMs > call.maxStalenessMs
    ? "a stale read exceeds the requested maximum staleness (R19)"
    : undefined;
}

/**
 * Splits an operation into a call and a response per key. Not meaningful for `notApplied` and `noResponse`.
 */
export function partsOf({ key, call }: Operation, response: CallResponse): readonly Part[] {
  if (call.kind !== "transaction") {
    const isPlain = call.kind === "leaderGet" || call.kind === "staleGet";
    return [
      { key, call: isPlain ? { kind: "get" } : call, observed: isOfKey(response) ? response : undefined },
    ];
  }
  if (response.kind === "stopped") {
    const part = call.parts[response.part];
    return part === undefined ? [] : [{ ...part, observed: response.cause }];
  }
  if (response.kind !== "applied") return call.parts.map((part) => ({ ...part, observed: undefined }));
  return call.parts.map((part, i) => ({
    key: part.key,
    call: response.held ? part.call : { kind: "get" },
    observed: response.responses[i],
  }));
}

function isOfKey(response: CallResponse): response is KeyResponse {
  return !["applied", "stopped", "cleared", "notApplied", "unknown", "noResponse"].includes(response.kind);
}

function effectOf(operation: Operation, parts: readonly Part[], clockDriftMax: number): Effect {
  const { call, response } = operation;
  const isStopped = response?.kind === "stopped";
  const [revision] = parts.flatMap(({ observed }) => assignedRevisions(observed));
  return {
    operation,
    from: fromOf(operation, clockDriftMax),
    to: operation.returned,
    parts,
    // An aborted transaction is represented by its failed part alone, without the condition.
    condition: call.kind === "transaction" && !isStopped ? call.condition : undefined,
    held: response?.kind !== "applied" || response.held,
    revision,
    mayWait: response?.kind === "cleared",
    floor: call.kind === "staleGet" ? (call.minRevision ?? 0) : 0,
  };
}

/** A stale read may be as old as it reports, so its interval starts that much earlier. */
function fromOf({ called, response }: Operation, clockDriftMax: number): Instant {
  const stalenessMs =
    response?.kind === "found" || response?.kind === "absent" ? (response.stalenessMs ?? 0) : 0;
  return stalenessMs <= 0 ? called : { ms: called.ms - stalenessMs * (1 + clockDriftMax), order: -1 };
}

export function compareInstants(a: Instant, b: Instant): number {
  return a.ms - b.ms || a.order - b.order;
}
