import { FieldReader } from "#proto";

/** The leader's clocks at an entry, in µs. Only a bounded entry carries them. */
export interface EntryTime {
  readonly wallMicros: number;
  /** The wall clock without its recent steps forward. Records age by this time (R113). */
  readonly steadyMicros: number;
}

/** A step of the wall clock ages deduplication records only after it has lasted this long. */
export const stepProofMs = 600_000;
/** How far the time of a write may be ahead of the leader's wall clock. */
export const aheadMsMax = 60_000;

/**
 * How far a watermark may be ahead of the wall clock before it is suspended. Up to this lead it stays in
 * force, which protects retries for 10 minutes.
 */
const leadMsMax = 600_000 + aheadMsMax;
/** A new watermark starts this far in the past, so that it admits the writes that are in flight. */
const inFlightMs = 5_000;
const suspendedMax = 4;
/** The resolution of `#seenMs`, so that few entries change the stored state. */
const seenEveryMs = 10_000;

/**
 * The latest time of a write whose record is deleted, in ms since 1970. A write up to that time is never
 * evaluated, because it may be a retry (R59).
 *
 * A watermark far ahead of the wall clock would reject every write. It is therefore *suspended* behind a new
 * one at the present, and the writes that it covers are rejected as being from the future. It is not dropped,
 * because the wall clock may be the one that is wrong: it applies again once that has passed it (R113).
 */
export class TimeWatermark {
  #ms = 0;
  /** Descending, and above `#ms`. */
  #suspended: number[] = [];
  /** A recent wall clock, while a watermark is suspended. */
  #seenMs = 0;

  /** The watermark in force. */
  get ms(): number {
    return this.#ms;
  }

  /** Whether the state has anything to store. */
  get isSet(): boolean {
    return this.#ms > 0 || this.#suspended.length > 0;
  }

  /** Whether a write of this time may have had a record, even if that watermark is suspended. */
  mayCover(timeMs: number): boolean {
    return timeMs <= (this.#suspended[0] ?? this.#ms);
  }

  raise(timeMs: number): void {
    if (timeMs <= this.#ms) return;
    this.#ms = timeMs;
    while ((this.#suspended.at(-1) ?? Number.POSITIVE_INFINITY) <= timeMs) this.#suspended.pop();
  }

  /**
   * Suspends or restores watermarks for the wall clock of an entry.
   * @returns whether the state has changed
   */
  follow(wallMicros: number): boolean {
    const wallMs = Math.floor(wallMicros / 1_000);
    const isAhead = (): boolean => this.#ms > wallMs + leadMsMax;
    if (this.#suspended.length === 0 && !isAhead()) return false;
    const beforeMs = this.#ms;
    // A clock that has run up to a watermark first passes it by a margin, or writes in flight would fail.
    const hasJumped = wallMs - this.#seenMs > aheadMsMax;
    const passedMs = hasJumped ? wallMs : wallMs - aheadMsMax;
    this.raise(this.#suspended.find((ms) => ms <= passedMs) ?? 0);
    if (isAhead() && this.#suspended.length < suspendedMax) {
      this.#suspended.push(this.#ms);
      this.#ms = Math.max(0, wallMs - inFlightMs);
    }
    if (this.#ms === beforeMs && Math.abs(wallMs - this.#seenMs) < seenEveryMs) return false;
    this.#seenMs = this.#suspended.length === 0 ? 0 : wallMs;
    return true;
  }

  /** Merges another shard's watermark, so that this one rejects what either would reject at this time. */
  absorb(other: TimeWatermark, time: EntryTime | undefined): void {
    const source = new TimeWatermark();
    source.#ms = other.#ms;
    source.#suspended = [...other.#suspended];
    source.#seenMs = other.#seenMs;
    if (time !== undefined) source.follow(time.wallMicros);
    const all = [...new Set([...this.#suspended, ...source.#suspended])].sort((a, b) => b - a);
    this.#ms = Math.max(this.#ms, source.#ms, all[suspendedMax] ?? 0);
    this.#suspended = all.filter((ms) => ms > this.#ms);
    this.#seenMs = this.#suspended.length === 0 ? 0 : Math.max(this.#seenMs, source.#seenMs);
  }

  /** The stored form of the suspended watermarks; undefined if there is none. */
  suspension(): readonly number[] | undefined {
    return this.#suspended.length === 0 ? undefined : [this.#seenMs, ...this.#suspended];
  }

  /**
   * @param f - positioned at the optional field that `suspension` has given
   * @throws ProtocolError
   */
  load(ms: number, f: FieldReader | undefined): void {
    const stored = f?.optional((r) => r.list((n) => new FieldReader([n], "suspended watermark").integer()));
    this.#ms = ms;
    this.#seenMs = stored?.[0] ?? 0;
    this.#suspended = stored?.slice(1) ?? [];
  }
}
