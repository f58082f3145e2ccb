/**
 * The rules of a transaction's operations that need no store. A shard applies them to its rows, and a Redis
 * script to its private copy of the keys, so both must give the same results (R127). Logged commands are
 * replayed with them, so a rule may only change together with the format of an entry.
 * @module
 */
import { latin1Of } from "../codec/bytes.ts";
import { dateMsMax, type Lifetime, type TouchOp, type TxnOp } from "./txn.ts";

/**
 * When a key with this lifetime expires, in ms since 1970; undefined if it never does.
 * @param currentMs - the key's expiry before the write
 */
export function expiryAfter(
  lifetime: Lifetime | undefined,
  nowMs: number,
  currentMs?: number,
): number | undefined {
  if (lifetime?.kind === "for") return Math.min(nowMs + lifetime.ms, dateMsMax);
  if (lifetime?.kind === "until") return lifetime.ms;
  return lifetime?.kind === "kept" ? currentMs : undefined;
}

/**
 * Whether a write with this lifetime deletes its key. A `kept` TTL may have ended too, but that key is left
 * to regular expiry (R26).
 */
export function hasLifetimeEnded(lifetime: Lifetime | undefined, nowMs: number): boolean {
  return lifetime?.kind === "until" && lifetime.ms <= nowMs;
}

/** Whether the conditions of a touch allow it to move a key's expiry from `beforeMs` to `afterMs`. */
export function touchHolds(
  { ifEnding, ifMoved }: TouchOp,
  beforeMs: number | undefined,
  afterMs: number | undefined,
): boolean {
  const endingHolds = ifEnding === undefined || ifEnding === (beforeMs !== undefined);
  const moveHolds = ifMoved === undefined || ifMoved === directionOf(beforeMs, afterMs);
  return endingHolds && moveHolds;
}

/** Which way an expiry moves. No TTL counts as the latest expiry. */
function directionOf(
  beforeMs: number = Number.POSITIVE_INFINITY,
  afterMs: number = Number.POSITIVE_INFINITY,
): "later" | "sooner" | undefined {
  if (beforeMs === afterMs) return undefined;
  return afterMs > beforeMs ? "later" : "sooner";
}

/** Parses a safe decimal integer as Redis does: no spaces and no leading zeros. */
export function parseCounter(value: Uint8Array): number | undefined {
  const text = value.length > 17 ? "" : latin1Of(value);
  const number = /^(?:0|-?[1-9][0-9]*)$/.test(text) ? Number(text) : Number.NaN;
  return Number.isSafeInteger(number) ? number : undefined;
}

/**
 * The content type after an increment. A JSON type is kept, because a client reads a JSON number as a number,
 * and text as a string.
 */
export function counterContentType(before: string | undefined): string {
  return before !== undefined && /[/+]json\b/.test(before) ? before : "text/plain";
}

/** Whether `revision`, which is 0 for an absent key, is in a list of a `Condition`. */
export function matchesRevision(revisions: "any" | readonly number[], revision: number): boolean {
  return revisions === "any" ? revision !== 0 : revisions.includes(revision);
}

export function hasLease(op: TxnOp | undefined): boolean {
  return op?.kind === "put" && op.lease !== undefined;
}
