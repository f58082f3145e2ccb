import type { Cancel, VirtualClock } from "#runtime";

/** Sums of fractions do not come out even. */
const roundingMs = 1e-3;

/** The cluster's time without what all slept through: clients run no timeouts over that. */
export class PausedTime {
  readonly #clock: VirtualClock;
  #pausedMs = 0;
  /** Undefined while all are awake. */
  #sinceMs: number | undefined;
  /** What fell due in the sleep, to be set anew. */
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
