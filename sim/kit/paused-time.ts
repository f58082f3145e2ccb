import type { Cancel, VirtualClock } from "#runtime";

/** Sums of fractions do not come out even. */
const roundingMs = 1e-3;

/** The cluster's time without what all slept through: clients run no timeouts over that. */
export class Nights {
  readonly #clock: VirtualClock;
  #sleptMs = 0;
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
    this.#sleptMs += this.#clock.nowMs() - this.#sinceMs;
    this.#sinceMs = undefined;
    const late = this.#late;
    this.#late = [];
    for (const setAnew of late) setAnew();
  }

  awakeMs(): number {
    return (this.#sinceMs ?? this.#clock.nowMs()) - this.#sleptMs;
  }

  after(delayMs: number, run: () => void): Cancel {
    const atMs = this.awakeMs() + delayMs;
    let cancel: Cancel = () => {};
    let isCancelled = false;
    const wait = (): void => {
      if (isCancelled) return;
      cancel = this.#clock.after(atMs - this.awakeMs(), () => {
        if (this.#sinceMs !== undefined) this.#late.push(wait);
        else if (this.awakeMs() < atMs - roundingMs) wait();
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
