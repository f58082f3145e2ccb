import type { Cancel, VirtualClock } from "#runtime";

/** Tolerance for floating-point rounding. */
const roundingMs = 1e-3;

/**
 * The cluster's time, minus the periods during which all nodes were paused. Client timeouts do not run during
 * those.
 */
export class PausedTime {
  readonly #clock: VirtualClock;
  #pausedMs = 0;
  /** The start of the current pause, or undefined if there is none. */
  #sinceMs: number | undefined;
  /** Timers that fell due during the pause and must be rescheduled. */
  #late: (() => void)[] = [];

  constructor(clock: VirtualClock) {
    this.#clock = clock;
  }

  begin(): void {
    this.#sinceMs ??= this.#clock.nowMs();
  }

  end(): void {
    if (this.#sinceMs === undefined) return;
    this.#pausedMs += this.#clock.nowMs() - this.#sinceMs;
    this.#sinceMs = undefined;
    const late = this.#late;
    this.#late = [];
    for (const reschedule of late) reschedule();
  }

  activeMs(): number {
    return (this.#sinceMs ?? this.#clock.nowMs()) - this.#pausedMs;
  }

  after(delayMs: number, run: () => void): Cancel {
    const atMs = this.activeMs() + delayMs;
    let cancel: Cancel = () => {};
    let isCancelled = false;
    const wait = (): void => {
      if (isCancelled) return;
      cancel = this.#clock.after(atMs - this.activeMs(), () => {
        if (this.#sinceMs !== undefined) this.#late.push(wait);
        else if (this.activeMs() < atMs - roundingMs) wait();
        else run();
      });
    };
    wait();
    return () => {
      isCancelled = true;
      cancel();
    };
  }
}
