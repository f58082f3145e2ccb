/** The check of the workload of sessions. @module */
import type { Outcome } from "./calls.ts";
import { Register } from "./register.ts";

/** Twice the default of `max_clock_skew_ms`, since one node may stamp a write and another expire its key. */
const earlyMsMax = 1_000;
/** A request may find a key for a second after its expiry (R26). */
const lateMsMax = earlyMsMax + 1_000;
/** A write cannot apply after its deadline (R23). The margin covers a late arrival at the router. */
const unknownApplyMsMax = 60_000;

/** The times of a call, on the caller's monotonic clock. A step of a node's clock moves no expiry (R112). */
export interface Period {
  readonly startMs: number;
  readonly endMs: number;
}

export interface Write extends Period {
  readonly outcome: Outcome;
}

/**
 * What reads of one session may return, given its earlier calls, which do not overlap. A write applies at an
 * unknown time within its call, so a TTL ends no earlier than it would from the call's start, and no later
 * than it would from the call's end. Between those bounds, the session may be present or absent.
 */
export class SessionModel {
  readonly #ttlMs: number;
  readonly #values = new Register();
  /** The session exists before this time. */
  #presentUntilMs = Number.NEGATIVE_INFINITY;
  /** No acknowledged write keeps the session beyond this time. */
  #absentFromMs = Number.NEGATIVE_INFINITY;
  /** No write with an unknown outcome keeps the session beyond this time, even after a destroy. */
  #unknownUntilMs = Number.NEGATIVE_INFINITY;

  constructor(ttlMs: number) {
    this.#ttlMs = ttlMs;
  }

  recordSet(value: string, write: Write): void {
    this.#values.recordWrite(value, write.outcome);
    this.#extend(write, true);
  }

  /** The store also acknowledges the touch of an expired session, which has no effect. */
  recordTouch(write: Write): void {
    this.#extend(write, this.mustExistAt(write.endMs));
  }

  /** A destroy must be the last write, because one with an unknown outcome could delete a later value. */
  recordDestroy({ outcome }: Write): void {
    if (outcome !== "not applied") this.#presentUntilMs = Number.NEGATIVE_INFINITY;
    if (outcome === "acknowledged") this.#absentFromMs = Number.NEGATIVE_INFINITY;
  }

  mustExistAt(timeMs: number): boolean {
    return timeMs < this.#presentUntilMs;
  }

  /**
   * @param value - undefined if the read found no session
   * @returns what is wrong with the result of a read, if anything
   */
  problemOfRead(value: string | undefined, { startMs, endMs }: Period): string | undefined {
    if (value === undefined) {
      const earlyMs = Math.round(this.#presentUntilMs - endMs);
      return this.mustExistAt(endMs) ? `it is gone at least ${earlyMs} ms before its TTL ends` : undefined;
    }
    if (startMs > Math.max(this.#absentFromMs, this.#unknownUntilMs))
      return "it exists after it was destroyed or its TTL has ended";
    return this.#values.permits(value) ? undefined : "it lacks its last acknowledged value";
  }

  #extend({ outcome, startMs, endMs }: Write, isEffective: boolean): void {
    const latestMs = endMs + this.#ttlMs + lateMsMax;
    if (outcome === "unknown") this.#unknownUntilMs = latestMs + unknownApplyMsMax;
    if (outcome !== "acknowledged") return;
    this.#absentFromMs = latestMs;
    if (isEffective) this.#presentUntilMs = startMs + this.#ttlMs - earlyMsMax;
  }
}
