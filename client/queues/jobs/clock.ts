import type { Cancel } from "#runtime";
import { ignore } from "../../arguments/check.ts";
import { alarm, type Seams } from "../../base/seams.ts";
import { keepInRequest } from "../../base/sharing.ts";
import { formatTime } from "./layout.ts";

/** A larger step back of the estimate is a correction, which the times of jobs follow. */
const stepBackMicrosMax = 2e6;
/** Local clocks that drift apart by more than this show a suspension, or a step of the wall clock. */
const divergenceMsMax = 1_000;
/** Timers are set again after the estimate has been corrected by this much. */
const timerErrorMsMax = 20;
/** A longer wait is divided, because a timer of over 24 days fires early. */
const waitMsMax = 86_400_000;

type ClockSeams = Pick<Seams, "nowMs" | "wallMs" | "after" | "workers">;

/**
 * The servers' time, as one client knows it from readings. A reading is the expiry that a shard's leader has
 * given to a key, minus that key's TTL.
 *
 * No local clock can be trusted between two readings: the wall clock steps, and the monotonic one drifts and
 * stops while the machine is suspended. So a due time is computed from a reading that was taken for it, and a
 * job is due only once a reading has reached its time. The estimate only orders jobs and sets timers (R97).
 */
export class ServerClock {
  /** The latest reading, in ms since 1970. The servers have certainly reached this time. */
  reachedMs = 0;
  readonly #seams: ClockSeams;
  /** The servers' time minus the monotonic clock. */
  #offsetMs: number;
  /** The wall clock minus the monotonic clock, at the latest reading. */
  #localOffsetMs: number;
  /** The value of `#offsetMs` for which the timers are set. */
  #timersOffsetMs: number;
  /** For each timer, a function that sets it again. */
  readonly #timers = new Set<() => void>();
  /** When the request of the latest reading was sent, in monotonic time. */
  #sentMs = -Infinity;
  #lastMicros = 0;

  constructor(seams: ClockSeams) {
    this.#seams = seams;
    this.#localOffsetMs = seams.wallMs() - seams.nowMs();
    this.#offsetMs = this.#localOffsetMs;
    this.#timersOffsetMs = this.#localOffsetMs;
  }

  /** Just after a reading, this is neither before it nor later than the duration of its request allows. */
  get estimateMs(): number {
    return this.#seams.nowMs() + this.#offsetMs;
  }

  /** Whether the estimate may have become wrong since the latest reading. */
  get isDisturbed(): boolean {
    const { nowMs, wallMs } = this.#seams;
    return Math.abs(wallMs() - nowMs() - this.#localOffsetMs) > divergenceMsMax;
  }

  /**
   * Takes a reading from a response that has just arrived. The estimate changes as little as fits it.
   * @param expires - the expiry time of a key that the request has given `ttlMs`
   * @param sentMs - the monotonic time before the request
   */
  note(expires: string | undefined, ttlMs: number, sentMs: number): void {
    const readingMs = Date.parse(expires ?? "") - ttlMs;
    // A response that a later request has overtaken may be from before a suspension.
    if (Number.isNaN(readingMs) || sentMs < this.#sentMs) return;
    this.#sentMs = sentMs;
    const nowMs = this.#seams.nowMs();
    const lowestMs = readingMs - nowMs;
    const highestMs = readingMs + 1 - sentMs;
    this.reachedMs = readingMs;
    this.#offsetMs = Math.min(Math.max(this.#offsetMs, lowestMs), highestMs);
    this.#localOffsetMs = this.#seams.wallMs() - nowMs;
    if (Math.abs(this.#offsetMs - this.#timersOffsetMs) <= timerErrorMsMax) return;
    this.#timersOffsetMs = this.#offsetMs;
    for (const set of this.#timers) set();
  }

  /**
   * The estimated time in `delayMs`, in the form of a job's name. It increases with each call, so that the
   * jobs of one client keep their order.
   */
  time(delayMs = 0): string {
    const micros = 1_000 * Math.floor(this.estimateMs);
    const isCorrected = micros < this.#lastMicros - stepBackMicrosMax;
    this.#lastMicros = isCorrected ? micros : Math.max(micros, this.#lastMicros + 1);
    return formatTime(this.#lastMicros + 1_000 * delayMs);
  }

  /** Calls `run` once the estimate has reached `timeMs`, but never before this call has returned. */
  at(timeMs: number, run: () => void): Cancel {
    let cancelWait: Cancel = ignore;
    const set = (): void => {
      cancelWait();
      const leftMs = Math.ceil(timeMs - this.estimateMs);
      cancelWait = alarm(this.#seams, Math.min(Math.max(leftMs, 0), waitMsMax), () => {
        if (this.estimateMs < timeMs) return set();
        this.#timers.delete(set);
        run();
      });
    };
    this.#timers.add(set);
    keepInRequest(() => this.#timers.delete(set));
    set();
    return () => {
      this.#timers.delete(set);
      cancelWait();
    };
  }
}
