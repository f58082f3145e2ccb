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
  readonly toldMs: number | undefined;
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
export interface Circumstances {
  /** The highest revision known to have been given so far, deletes' too. Revisions only grow (R25). */
  readonly last: number;
  readonly calledMs: number;
  /** Infinite where no answer came. */
  readonly returnedMs: number;
  /** Whether a revision belongs to no known write, so that an unresolved one may have it. */
  readonly isGhost: (revision: number) => boolean;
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
export function play(
  call: KeyCall,
  told: KeyAnswer | undefined,
  now: Value,
  at: Circumstances,
): Value | undefined {
  if (told === undefined) return playUntold(call, now, at);
  switch (told.kind) {
    case "found": {
      const known = withRevision(now, told.revision, at);
      return known === undefined || known.revision === 0 || known.value !== told.value
        ? undefined
        : withExpiry(known, told.expiresMs, at.clocks);
    }
    case "absent":
      return now.revision === 0 ? now : undefined;
    case "conditionFailed":
      return conditionHolds(conditionOf(call), told.revision)
        ? undefined
        : withRevision(now, told.revision, at);
    case "touched":
      return call.kind === "touch" ? touched(call.ttlMs, told, now, at) : undefined;
    default:
      return told.revision > at.last ? written(call, told, now, at) : undefined;
  }
}

function written(
  call: KeyCall,
  told: Extract<KeyAnswer, { kind: "put" | "deleted" | "counted" }>,
  now: Value,
  at: Circumstances,
): Value | undefined {
  const { revision } = told;
  const met = meeting(call, now, { ...at, isGhost: (ghost) => ghost < revision && at.isGhost(ghost) });
  if (met === undefined) return undefined;
  if (told.kind === "deleted")
    return told.deleted === (met.revision !== 0) ? absentAbove(revision) : undefined;
  if (told.kind === "put") return call.kind === "put" ? put(call, revision, met, at) : undefined;
  if (call.kind !== "increment") return undefined;
  const next = counted(call, revision, met, at);
  return next.value === String(told.value) ? withExpiry(next, told.expiresMs, at.clocks) : undefined;
}

function playUntold(call: KeyCall, now: Value, before: Circumstances): Value | undefined {
  const met = meeting(call, now, before);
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
  at: Circumstances,
): Value {
  return { revision, above: at.last, value, ttl: keepsTtl ? now.ttl : ttlOf(ttlMs, at) };
}

/** A TTL runs from the making of a counter, whatever is added later. */
function counted(
  { by, ttlMs }: Extract<KeyCall, { kind: "increment" }>,
  revision: number,
  now: Value,
  at: Circumstances,
): Value {
  const ttl = now.revision === 0 ? ttlOf(ttlMs, at) : now.ttl;
  return { revision, above: at.last, value: String(Number(now.value) + by), ttl };
}

function touched(
  ttlMs: number,
  told: Extract<KeyAnswer, { kind: "touched" }>,
  now: Value,
  at: Circumstances,
): Value | undefined {
  const known = withRevision(now, told.revision, at);
  if (known === undefined || known.revision === 0) return undefined;
  return withExpiry({ ...known, ttl: ttlOf(ttlMs, at) }, told.expiresMs, at.clocks);
}

function ttlOf(ttlMs: number | undefined, { calledMs, returnedMs }: Circumstances): Ttl | undefined {
  if (ttlMs === undefined) return undefined;
  return { fromMs: calledMs + ttlMs, toMs: returnedMs + ttlMs, toldMs: undefined };
}

/** Somebody was told the present revision. */
function withRevision(now: Value, revision: number, at: Circumstances): Value | undefined {
  if (now.revision === revision) return now;
  const mayBe = now.revision === unresolved && revision > now.above && at.isGhost(revision);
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
  if (ttl.toldMs !== undefined) return ttl.toldMs === expiresMs ? now : undefined;
  const ms = expiresMs - zeroMs;
  // Told in whole ms.
  const mayBe = ms > ttl.fromMs - offMsMax - 1 && ms < ttl.toMs + offMsMax + 1;
  return mayBe ? { ...now, ttl: { ...ttl, toldMs: expiresMs } } : undefined;
}

/** The key as it must be for a transaction's guard to hold, or not to (`held`); undefined: it cannot. */
export function withGuard(now: Value, revision: number, held: boolean, at: Circumstances): Value | undefined {
  if (held) return withRevision(now, revision, at);
  return now.revision === revision ? undefined : now;
}

/** From when on a key may go by itself, by the run's own clock; infinite without a TTL. */
export function mayGoFromMs({ ttl }: Value, { zeroMs, offMsMax }: Clocks): number {
  if (ttl === undefined) return Number.POSITIVE_INFINITY;
  // Whose clock set it and whose ended it may be off in opposite ways.
  return ttl.toldMs === undefined ? ttl.fromMs - 2 * offMsMax : ttl.toldMs - zeroMs - offMsMax;
}

function conditionOf(call: KeyCall): HistoryCondition | undefined {
  return call.kind === "put" || call.kind === "delete" ? call.condition : undefined;
}

/** The key as it must be for the call's condition to hold; undefined: it cannot. */
function meeting(call: KeyCall, now: Value, at: Circumstances): Value | undefined {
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
