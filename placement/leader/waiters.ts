import type { Cancel, Clock } from "#runtime";

/** What is waited for may come with time alone: it is looked for again after this at the latest, ms. */
const pollIntervalMs = 50;

/** Those who wait on placement's leader for something to come about. */
export class Waiters {
  readonly #clock: Clock;
  readonly #checks = new Set<() => void>();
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
    const check = (): void => {
      const found = this.#stopped ? undefined : find();
      cancel();
      if (found === undefined && !this.#stopped && this.#clock.nowMs() < untilMs) {
        cancel = this.#clock.after(pollIntervalMs, check);
        return;
      }
      this.#checks.delete(check);
      done(found);
    };
    this.#checks.add(check);
    check();
  }

  /** Something has changed. */
  wake(): void {
    for (const check of this.#checks) check();
  }

  stop(): void {
    this.#stopped = true;
    this.wake();
  }
}
