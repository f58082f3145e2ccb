import type { Cancel, Clock } from "#runtime";

/** What is waited for may come with time alone: it is looked for again after this at the latest, ms. */
const lookEveryMs = 50;

/** Those who wait on placement's leader for something to come about. */
export class Waiting {
  readonly #clock: Clock;
  readonly #looks = new Set<() => void>();
  #stopped = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Calls back with what `find` finds, as soon as it does; with undefined when it has not after `limitMs`, or
   * when this leader stops.
   */
  until<T>(find: () => T | undefined, limitMs: number, done: (found: T | undefined) => void): void {
    const untilMs = this.#clock.nowMs() + limitMs;
    let cancel: Cancel = () => {};
    const look = (): void => {
      const found = this.#stopped ? undefined : find();
      cancel();
      if (found === undefined && !this.#stopped && this.#clock.nowMs() < untilMs) {
        cancel = this.#clock.after(lookEveryMs, look);
        return;
      }
      this.#looks.delete(look);
      done(found);
    };
    this.#looks.add(look);
    look();
  }

  /** Something has changed. */
  wake(): void {
    for (const look of this.#looks) look();
  }

  stop(): void {
    this.#stopped = true;
    this.wake();
  }
}
