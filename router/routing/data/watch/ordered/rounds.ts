import type { Clock } from "#runtime";

/** How much too early a timer may fire, by the wall clock. */
const earlyMsMax = 20;
/** The grace period after a planned round. A feed that the round has not polled by then polls by itself. */
const lateMsMax = 100;
/**
 * The changes between two rounds that make a watch busy. With fewer, a further round would often be empty,
 * and cost more than polls.
 */
const busyChangesMin = 4;

export interface RoundLimits {
  /** The minimum interval between two rounds. */
  readonly gapMs: number;
  /**
   * The most bytes of changes that may wait for the next round. With more, the watch polls its shards
   * continuously.
   */
  readonly restBytesMax: number;
}

/**
 * The schedule of a paced watch. A round advances all its shards together, at a multiple of the pace on the
 * wall clock, so that the watches of all keyspaces and routers share its packets and syncs (ADR 49).
 *
 * A watch with few changes follows its shards by long polls, and has a round only for a change or a progress
 * event. A busy watch has every round and no poll between them: one request advances a shard and reads it.
 */
export class Rounds {
  readonly #clock: Clock;
  readonly #paceMs: number;
  /** In monotonic ms. No round starts before it. */
  #earliestMs = Number.NEGATIVE_INFINITY;
  /** The changes that have arrived since the start of the last round. */
  #arrived = { changes: 0, bytes: 0 };
  /** In monotonic ms. Set while the watch is busy. */
  #plannedMs: number | undefined;

  constructor(clock: Clock, paceMs: number) {
    this.#clock = clock;
    this.#paceMs = paceMs;
  }

  /** When a busy watch has its next round, in monotonic ms. */
  get plannedMs(): number | undefined {
    return this.#plannedMs;
  }

  /** Until when a shard that has completed the last round needs no poll, in monotonic ms. */
  get restUntilMs(): number {
    return (this.#plannedMs ?? Number.NEGATIVE_INFINITY) + lateMsMax;
  }

  /** The first time after the present at which a round may start, in monotonic ms. */
  get nextMs(): number {
    return this.#multipleAfter(Math.max(this.#clock.nowMs() + earlyMsMax, this.#earliestMs));
  }

  /** The last multiple of the pace within `intervalMs` from now, or the end of a shorter interval. */
  alignedWithin(intervalMs: number): number {
    const nowMs = this.#clock.nowMs();
    if (this.#paceMs > intervalMs) return nowMs + intervalMs;
    const furtherPaces = Math.floor(intervalMs / this.#paceMs) - 1;
    return this.#multipleAfter(nowMs + earlyMsMax) + furtherPaces * this.#paceMs;
  }

  #multipleAfter(atMs: number): number {
    const wallMs = this.#clock.wallMicros() / 1_000 + (atMs - this.#clock.nowMs());
    return atMs + this.#paceMs - (wallMs % this.#paceMs);
  }

  countChange(bytes: number): void {
    this.#arrived.changes += 1;
    this.#arrived.bytes += bytes;
  }

  /** @returns false if the last round is too recent */
  tryToStart({ gapMs, restBytesMax }: RoundLimits): boolean {
    const nowMs = this.#clock.nowMs();
    if (nowMs < this.#earliestMs) return false;
    this.#earliestMs = nowMs + gapMs;
    const wasBusy = this.#plannedMs !== undefined;
    const { changes, bytes } = this.#arrived;
    const isBusy = changes >= busyChangesMin && bytes <= restBytesMax;
    this.#plannedMs = isBusy ? this.nextMs : undefined;
    // A watch that has just become busy keeps its count for one more round, because the changes of its first
    // interval without polls arrive only after that round has started.
    if (wasBusy || !isBusy) this.#arrived = { changes: 0, bytes: 0 };
    return true;
  }
}
