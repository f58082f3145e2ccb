/**
 * What a key is between two operations, and what each operation makes of it: the definition that histories are held
 * against.
 * @module
 */
import { conditionHolds, type HistoryCondition, type KeyAnswer, type KeyCall } from "./history.ts";

/** When a TTL ends, as far as that is known. */
interface Ttl {
  /** By the run's own clock, ms: the call's time and the TTL; the answer's time and the TTL. */
  readonly fromMs: number;
  readonly toMs: number;
  /** As clients were told; undefined: nobody was yet. */
  readonly reportedMs: number | undefined;
}

export interface Value {
  /** 0 when absent, `unresolved` of a write that nobody was told the revision of. */
  readonly revision: number;
  /** Revisions up to this were given before it. */
  readonly above: number;
  /** "" when absent; of a counter, its decimal text. */
  readonly value: string;
  readonly ttl: Ttl | undefined;
}

const unresolved = -1;
export const absent: Value = { revision: 0, above: 0, value: "", ttl: undefined };

/** What all that happened before says of a moment, and the clocks. */
export interface Context {
  /** The highest revision known to have been given so far, deletes' too. Revisions only grow (R25). */
  readonly last: number;
  readonly calledMs: number;
  /** Infinite where no answer came. */
  readonly returnedMs: number;
  /** Whether a revision belongs to no known write, so that an unresolved one may have it. */
  readonly isUnclaimed: (revision: number) => boolean;
  readonly clocks: Clocks;
}

/** Wall clocks against the run's own. */
export interface Clocks {
  /** What they read at its zero, ms since 1970. */
  readonly zeroMs: number;
  /** How far any of them may be off, either way. */
  readonly offMsMax: number;
}

/**
 * What `call` makes of a key.
 * @param told - its answer; undefined: it took effect, and nobody was told how
 * @returns the same object where nothing changes and nothing is learnt; undefined: this cannot have happened now
 */
export function applyCall(
  call: KeyCall,
  observed: KeyAnswer | undefined,
  now: Value,
  at: Context,
): Value | undefined {
  if (observed === undefined) return applyUnobserved(call, now, at);
  switch (observed.kind) {
    case "found": {
      const known = withRevision(now, observed.revision, at);
      return known === undefined || known.revision === 0 || known.value !== observed.value
        ? undefined
        : withExpiry(known, observed.expiresMs, at.clocks);
    }
    case "absent":
      return now.revision === 0 ? now : undefined;
    case "conditionFailed":
      return conditionHolds(conditionOf(call), observed.revision)
        ? undefined
        : withRevision(now, observed.revision, at);
    case "touched":
      return call.kind === "touch" ? touched(call.ttlMs, observed, now, at) : undefined;
    default:
      return observed.revision > at.last ? written(call, observed, now, at) : undefined;
  }
}

function written(
  call: KeyCall,
  observed: Extract<KeyAnswer, { kind: "put" | "deleted" | "counted" }>,
  now: Value,
  at: Context,
): Value | undefined {
  const { revision } = observed;
  const met = satisfyCondition(call, now, {
    ...at,
    isUnclaimed: (candidate) => candidate < revision && at.isUnclaimed(candidate),
  });
  if (met === undefined) return undefined;
  if (observed.kind === "deleted")
    return observed.deleted === (met.revision !== 0) ? absentAbove(revision) : undefined;
  if (observed.kind === "put") return call.kind === "put" ? put(call, revision, met, at) : undefined;
  if (call.kind !== "increment") return undefined;
  const next = counted(call, revision, met, at);
  return next.value === String(observed.value) ? withExpiry(next, observed.expiresMs, at.clocks) : undefined;
}

function applyUnobserved(call: KeyCall, now: Value, before: Context): Value | undefined {
  const met = satisfyCondition(call, now, before);
  if (met === undefined) return undefined;
  const at = { ...before, last: Math.max(before.last, met.revision) };
  switch (call.kind) {
    case "put":
      return put(call, unresolved, met, at);
    case "delete":
      return met.revision === 0 ? now : absentAbove(at.last);
    case "increment":
      return counted(call, unresolved, met, at);
    case "touch":
      return met.revision === 0 ? undefined : { ...met, ttl: ttlOf(call.ttlMs, at) };
    default:
      return now;
  }
}

function absentAbove(last: number): Value {
  return { ...absent, above: last };
}

function put(
  { value, ttlMs, keepsTtl }: Extract<KeyCall, { kind: "put" }>,
  revision: number,
  now: Value,
  at: Context,
): Value {
  return { revision, above: at.last, value, ttl: keepsTtl ? now.ttl : ttlOf(ttlMs, at) };
}

/** A TTL runs from the making of a counter, whatever is added later. */
function counted(
  { by, ttlMs }: Extract<KeyCall, { kind: "increment" }>,
  revision: number,
  now: Value,
  at: Context,
): Value {
  const ttl = now.revision === 0 ? ttlOf(ttlMs, at) : now.ttl;
  return { revision, above: at.last, value: String(Number(now.value) + by), ttl };
}

function touched(
  ttlMs: number,
  observed: Extract<KeyAnswer, { kind: "touched" }>,
  now: Value,
  at: Context,
): Value | undefined {
  const known = withRevision(now, observed.revision, at);
  if (known === undefined || known.revision === 0) return undefined;
  return withExpiry({ ...known, ttl: ttlOf(ttlMs, at) }, observed.expiresMs, at.clocks);
}

function ttlOf(ttlMs: number | undefined, { calledMs, returnedMs }: Context): Ttl | undefined {
  if (ttlMs === undefined) return undefined;
  return { fromMs: calledMs + ttlMs, toMs: returnedMs + ttlMs, reportedMs: undefined };
}

/** Somebody was told the present revision. */
function withRevision(now: Value, revision: number, at: Context): Value | undefined {
  if (now.revision === revision) return now;
  const mayBe = now.revision === unresolved && revision > now.above && at.isUnclaimed(revision);
  return mayBe ? { ...now, revision } : undefined;
}

/** Somebody was told when the TTL ends, or that there is none. */
function withExpiry(
  now: Value,
  expiresMs: number | undefined,
  { zeroMs, offMsMax }: Clocks,
): Value | undefined {
  const { ttl } = now;
  if (ttl === undefined || expiresMs === undefined)
    return ttl === undefined && expiresMs === undefined ? now : undefined;
  if (ttl.reportedMs !== undefined) return ttl.reportedMs === expiresMs ? now : undefined;
  const ms = expiresMs - zeroMs;
  // Told in whole ms.
  const mayBe = ms > ttl.fromMs - offMsMax - 1 && ms < ttl.toMs + offMsMax + 1;
  return mayBe ? { ...now, ttl: { ...ttl, reportedMs: expiresMs } } : undefined;
}

/** The key as it must be for a transaction's guard to hold, or not to (`held`); undefined: it cannot. */
export function withGuard(now: Value, revision: number, held: boolean, at: Context): Value | undefined {
  if (held) return withRevision(now, revision, at);
  return now.revision === revision ? undefined : now;
}

/** From when on a key may go by itself, by the run's own clock; infinite without a TTL. */
export function earliestExpiryMs({ ttl }: Value, { zeroMs, offMsMax }: Clocks): number {
  if (ttl === undefined) return Number.POSITIVE_INFINITY;
  // Whose clock set it and whose ended it may be off in opposite ways.
  return ttl.reportedMs === undefined ? ttl.fromMs - 2 * offMsMax : ttl.reportedMs - zeroMs - offMsMax;
}

function conditionOf(call: KeyCall): HistoryCondition | undefined {
  return call.kind === "put" || call.kind === "delete" ? call.condition : undefined;
}

/** The key as it must be for the call's condition to hold; undefined: it cannot. */
function satisfyCondition(call: KeyCall, now: Value, at: Context): Value | undefined {
  const condition = conditionOf(call);
  if (now.revision !== unresolved) return conditionHolds(condition, now.revision) ? now : undefined;
  if (condition?.noneMatch === "any") return undefined;
  if (condition?.match === undefined || condition.match === "any") return now;
  for (const revision of condition.match) {
    const known = withRevision(now, revision, at);
    if (known !== undefined) return known;
  }
  return undefined;
}
