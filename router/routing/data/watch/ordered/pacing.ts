import { type Backoff, backoffMs } from "#client/shared";
import type { Clock } from "#runtime";
import { type RoundLimits, Rounds } from "./rounds.ts";

/**
 * How long a shard may take to advance by its own writes before its clock is bumped. The time doubles while
 * the resolved time stands still.
 */
const bumpBackoff: Backoff = { minMs: 16, maxMs: 256 };
/** How long the progress event of an idle watch waits for the bumps that precede it. */
const progressAfterMs = 250;

export interface PacingSpec {
  /** The longest interval between progress events. */
  readonly progressMs: number;
  /** If set, the open watch bumps its shards only in {@link Rounds} at this interval. */
  readonly paceMs?: number | undefined;
}

/**
 * Decides when an ordered watch bumps its shards, ticks and reports progress. It has no timer and sends
 * nothing: the watch runs at `nextMs` and takes what is due. All times in ms are monotonic.
 */
export class Pacing {
  readonly #clock: Clock;
  readonly #progressMs: number;
  readonly #schedule: Rounds | undefined;
  readonly #isReady: () => boolean;
  /** When opening fails, or else when idle shards are bumped next. */
  #tickAtMs: number;
  #progressAtMs = Number.POSITIVE_INFINITY;
  /** The shards that are not resolved up to `micros` at `atMs` are bumped. */
  #overdue: { readonly micros: number; readonly atMs: number } | undefined;
  /** The waits for the shards since the resolved time last advanced. */
  #bumpWaits = 0;
  /** The time that the latest round reaches, and whether a progress event has followed that round. */
  #round = { micros: 0, isReported: true };

  /** @param isReady - whether the watch has delivered its initial state, which must not wait for a round */
  constructor(clock: Clock, spec: PacingSpec & { readonly timeoutMs: number }, isReady: () => boolean) {
    this.#clock = clock;
    this.#progressMs = spec.progressMs;
    this.#schedule = spec.paceMs === undefined ? undefined : new Rounds(clock, spec.paceMs);
    this.#isReady = isReady;
    this.#tickAtMs = clock.nowMs() + spec.timeoutMs;
  }

  /** The earliest time at which a tick, a progress event, a bump or a round is due. */
  get nextMs(): number {
    return Math.min(
      this.#tickAtMs,
      this.#progressAtMs,
      this.#overdue?.atMs ?? Number.POSITIVE_INFINITY,
      this.#rounds?.plannedMs ?? Number.POSITIVE_INFINITY,
    );
  }

  // Waits for shards

  get isWaiting(): boolean {
    return this.#overdue !== undefined;
  }

  /**
   * Plans a bump of the shards that do not reach `micros` by their own writes.
   * @returns whether idle shards are bumped at once, as at the first wait of a watch without rounds
   */
  waitFor(micros: number): boolean {
    const rounds = this.#rounds;
    const atMs = rounds?.nextMs ?? this.#clock.nowMs() + backoffMs(bumpBackoff, this.#bumpWaits);
    this.#overdue = { micros, atMs };
    this.#bumpWaits += 1;
    return this.#bumpWaits === 1 && rounds === undefined;
  }

  /** Resets the backoff, because the resolved time has advanced. */
  noteAdvance(): void {
    this.#bumpWaits = 0;
  }

  /** Ends a wait that is overdue, and returns the time that it was for. */
  takeOverdue(nowMs: number): number | undefined {
    const overdue = this.#overdue;
    if (overdue === undefined || overdue.atMs > nowMs) return undefined;
    this.#overdue = undefined;
    return overdue.micros;
  }

  // Rounds

  get #rounds(): Rounds | undefined {
    return this.#isReady() ? this.#schedule : undefined;
  }

  /** Whether the watch bumps its shards only in rounds. */
  get hasRounds(): boolean {
    return this.#rounds !== undefined;
  }

  /** The time that the latest round reaches, until the next progress event; otherwise 0. */
  get unreportedMicros(): number {
    return this.#round.isReported ? 0 : this.#round.micros;
  }

  /** Until when a shard that is resolved up to this time needs no poll. */
  restUntilMs(resolvedMicros: number): number {
    const hasCompleted = resolvedMicros >= this.#round.micros;
    return (hasCompleted ? this.#rounds?.restUntilMs : undefined) ?? Number.NEGATIVE_INFINITY;
  }

  countChange(bytes: number): void {
    this.#schedule?.countChange(bytes);
  }

  isRoundDue(nowMs: number): boolean {
    return (this.#rounds?.plannedMs ?? Number.POSITIVE_INFINITY) <= nowMs;
  }

  /** @returns false if the last round is too recent */
  tryToStartRound(limits: RoundLimits): boolean {
    return this.#rounds?.tryToStart(limits) ?? false;
  }

  /** Notes that the present round bumps the shards to `micros`. */
  noteRound(micros: number): void {
    this.#round = { micros, isReported: false };
    // A shard whose clock is behind this one's does not reach that time.
    this.#progressAtMs = Math.min(this.#progressAtMs, this.#clock.nowMs() + progressAfterMs);
  }

  // Ticks and progress events

  isTickDue(nowMs: number): boolean {
    return this.#tickAtMs <= nowMs;
  }

  /** The tick of a paced watch coincides with a round. */
  planTick(): void {
    const progressMs = this.#progressMs;
    this.#tickAtMs = this.#schedule?.alignedWithin(progressMs) ?? this.#clock.nowMs() + progressMs;
  }

  /** Plans the progress event of this tick, and the next tick. */
  noteTick(nowMs: number): void {
    this.planTick();
    this.#progressAtMs = nowMs + Math.min(progressAfterMs, this.#progressMs / 2);
  }

  /** @returns true once for each planned progress event that is due */
  takeProgress(nowMs: number): boolean {
    if (this.#progressAtMs > nowMs) return false;
    this.#progressAtMs = Number.POSITIVE_INFINITY;
    return true;
  }

  /** Notes a progress event. It takes the place of the one that a round has planned. */
  noteProgress(): void {
    if (this.unreportedMicros > 0) this.#progressAtMs = Number.POSITIVE_INFINITY;
    this.#round.isReported = true;
  }
}
