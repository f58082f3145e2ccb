/**
 * The sequential specification against which histories are checked: the state of a key, and how each
 * operation changes it.
 * @module
 */
import { conditionHolds, type HistoryCondition, type KeyCall, type KeyResponse } from "./history.ts";

/** What is known about a key's expiry time. */
interface Ttl {
  /** Bounds on the run's clock, in ms: the call time plus the TTL, and the response time plus the TTL. */
  readonly fromMs: number;
  readonly toMs: number;
  /** The expiry time reported to a client, or undefined if none has been reported yet. */
  readonly reportedMs: number | undefined;
}

export interface Value {
  /** 0 if the key is absent; `unresolved` if no client has learned the write's revision. */
  readonly revision: number;
  /** Revisions up to this one were assigned before this value was written. */
  readonly above: number;
  /** The empty string if the key is absent; decimal text for a counter. */
  readonly value: string;
  readonly ttl: Ttl | undefined;
}

const unresolved = -1;
export const absent: Value = { revision: 0, above: 0, value: "", ttl: undefined };

/** The context in which a call is applied. */
export interface Context {
  /**
   * The highest revision known to have been assigned so far, including deletes. Revisions only increase
   * (R25).
   */
  readonly last: number;
  readonly calledMs: number;
  /** Infinite if there was no response. */
  readonly returnedMs: number;
  /** Whether a revision belongs to no known write, so that an unresolved write may have it. */
  readonly isUnclaimed: (revision: number) => boolean;
  readonly clocks: Clocks;
}

/** Relates the nodes' wall clocks to the run's clock. */
export interface Clocks {
  /** The wall time at time zero of the run, in ms since the Unix epoch. */
  readonly zeroMs: number;
  /** The maximum error of any wall clock, in either direction. */
  readonly offMsMax: number;
}

/**
 * Applies `call` to a key.
 * @param observed - the response, or undefined if the call took effect with an unknown result
 * @returns the same object if the call changes and reveals nothing, or undefined if it cannot have happened
 * in this state
 */
export function applyCall(
  call: KeyCall,
  observed: KeyResponse | undefined,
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
  observed: Extract<KeyResponse, { kind: "put" | "deleted" | "counted" }>,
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

/** A counter's TTL starts when the counter is created. Later increments do not change it. */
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
  observed: Extract<KeyResponse, { kind: "touched" }>,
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

/** Reconciles the key with a revision that a client observed. Returns undefined on a contradiction. */
function withRevision(now: Value, revision: number, at: Context): Value | undefined {
  if (now.revision === revision) return now;
  const mayBe = now.revision === unresolved && revision > now.above && at.isUnclaimed(revision);
  return mayBe ? { ...now, revision } : undefined;
}

/** Reconciles the key with the expiry time, or the lack of one, that a client observed. */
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
  // Expiry times are reported in whole ms.
  const mayBe = ms > ttl.fromMs - offMsMax - 1 && ms < ttl.toMs + offMsMax + 1;
  return mayBe ? { ...now, ttl: { ...ttl, reportedMs: expiresMs } } : undefined;
}

/**
 * Reconciles the key with the outcome `held` of a transaction's condition. Returns undefined on a
 * contradiction.
 */
export function withCondition(now: Value, revision: number, held: boolean, at: Context): Value | undefined {
  if (held) return withRevision(now, revision, at);
  return now.revision === revision ? undefined : now;
}

/** Returns the earliest time, on the run's clock, at which a key may expire. Infinite if it has no TTL. */
export function earliestExpiryMs({ ttl }: Value, { zeroMs, offMsMax }: Clocks): number {
  if (ttl === undefined) return Number.POSITIVE_INFINITY;
  // The clock that set the TTL and the clock that expires the key may be off in opposite directions.
  return ttl.reportedMs === undefined ? ttl.fromMs - 2 * offMsMax : ttl.reportedMs - zeroMs - offMsMax;
}

function conditionOf(call: KeyCall): HistoryCondition | undefined {
  return "condition" in call ? call.condition : undefined;
}

/** Returns the key's state given that the call's condition holds, or undefined if it cannot hold. */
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
