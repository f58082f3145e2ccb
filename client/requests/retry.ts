/**
 * Decides where and when a call continues after a failed attempt (ADR 42).
 * @module
 */
import { type Backoff, backoffMs } from "../base/backoff.ts";
import type { Failure } from "./failure.ts";

/** The pauses between rounds through all addresses. */
const roundBackoff: Backoff = { minMs: 50, maxMs: 1_000 };
/** An attempt is late after this share of the time that remains. The first has about half of that time. */
const slowShare = 1 / 4;

/** A call's next attempt. Times are monotonic. */
export interface RetryPlan {
  /** The number of addresses. */
  readonly addresses: number;
  /** The index of the address with which the call has started. */
  readonly first: number;
  /** When the call times out. */
  readonly endMs: number;
  /** How often the call has moved on to the next address. */
  readonly rotation: number;
  /** The completed rounds through all addresses, which determine the backoff. */
  readonly rounds: number;
  /** The time without a response after which a hedged attempt starts; infinite without hedging. */
  readonly stepMs: number;
  /** An attempt has shown that the cluster is slow, so the next one gets all the remaining time (R144). */
  readonly isSlow?: boolean;
  /** The earliest retry that each address has allowed, by the address's index. */
  readonly retryAtMs?: Readonly<Record<number, number>>;
  /** The pause before the attempt. */
  readonly waitMs?: number;
}

/** A failure that allows a retry. `attempt` is its index among hedged attempts. */
export type Retryable = Pick<Failure, "code" | "problem" | "retryAfterMs" | "unavailableShard"> & {
  readonly attempt?: number;
};

/** The index of the address of the planned attempt, or of the hedged attempt with this index. */
export function addressOf({ addresses, first, rotation }: RetryPlan, attempt = 0): number {
  return (first + rotation + attempt) % addresses;
}

/**
 * @param tookMs - the duration of the failed attempt
 * @param pauseOf - returns the pause for the backoff of a round
 * @returns undefined if the call has no time for another attempt
 */
export function planRetry(
  plan: RetryPlan,
  { code, problem, retryAfterMs, unavailableShard, attempt = 0 }: Retryable,
  tookMs: number,
  nowMs: number,
  pauseOf: (backoffMs: number) => number,
): RetryPlan | undefined {
  const { addresses, stepMs, endMs, rounds } = plan;
  const rotation = plan.rotation + (attempt % addresses) + 1;
  const retryAtMs = { ...plan.retryAtMs, [addressOf(plan, attempt)]: nowMs + retryAfterMs };
  // A token's rate holds for all addresses.
  const isLimited = code === "rate_limited";
  const endsRound = isLimited || rotation % addresses === 0;
  const allowedInMs = isLimited ? retryAfterMs : (retryAtMs[addressOf(plan, attempt + 1)] ?? 0) - nowMs;
  const waitMs = Math.max(allowedInMs, endsRound ? pauseOf(backoffMs(roundBackoff, rounds)) : 0);
  // After three attempts, a short last attempt would only turn `too_busy` into a timeout.
  const attemptMsMin = code === "too_busy" && rotation > 2 ? retryAfterMs : 0;
  if (nowMs + waitMs + attemptMsMin >= endMs) return undefined;
  const hasTimedOut = problem !== undefined && (code === "timeout" || code === "unavailable");
  const isSlow = hasTimedOut && unavailableShard === undefined && tookMs > slowShare * (endMs - nowMs);
  // A short last attempt could not succeed, and its error would hide the limit that this one has named.
  if (isSlow && plan.isSlow === true && endMs - nowMs < slowShare * tookMs) return undefined;
  return {
    ...plan,
    rotation,
    rounds: endsRound ? rounds + 1 : rounds,
    // A late error response shows that the server is alive, but needs more time.
    stepMs: problem && tookMs > stepMs / 2 ? stepMs * 2 : stepMs,
    isSlow,
    retryAtMs,
    waitMs,
  };
}
