import type { Clock } from "./clock.ts";

/** Callbacks that wait for one event, each until its own timeout. Each runs once. */
export class Waiters {
  readonly #clock: Clock;
  readonly #waiting = new Set<() => void>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  add(timeoutMs: number, done: () => void): void {
    const end = (): void => {
      cancel();
      if (this.#waiting.delete(end)) done();
    };
    const cancel = this.#clock.after(timeoutMs, end);
    this.#waiting.add(end);
  }

  /** Runs the callbacks that wait now. One that they add waits for the next release. */
  release(): void {
    for (const end of [...this.#waiting]) end();
  }
}
