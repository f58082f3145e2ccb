import type { Cancel, Clock } from "#runtime";

/** A condition can become true by the passage of time alone, so it is also polled. */
const pollIntervalMs = 50;

/** Requests that wait on the placement leader for a condition. */
export class Waiters {
  readonly #clock: Clock;
  readonly #checks = new Set<() => void>();
  #stopped = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Calls `done` once `find` returns a value, or with undefined after `limitMs` or when the leader stops. */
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

  /** Checks all conditions now. */
  wake(): void {
    for (const check of this.#checks) check();
  }

  stop(): void {
    this.#stopped = true;
    this.wake();
  }
}
