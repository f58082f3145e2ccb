import type { Cancel, Clock } from "#runtime";

/** A task yields to the event loop after this long. */
const sliceMs = 10;

/**
 * Runs one task at a time, in slices (R13). With thousands of shards, a whole plan would stall the node's
 * groups for most of an election timeout.
 */
export class SlicedTask {
  readonly #clock: Pick<Clock, "nowMs" | "after">;
  #cancel: Cancel | undefined;
  #costMs = 0;

  constructor(clock: Pick<Clock, "nowMs" | "after">) {
    this.#clock = clock;
  }

  get isRunning(): boolean {
    return this.#cancel !== undefined;
  }

  /** The time that the latest task has taken after its first slice, excluding its pauses. */
  get laterSlicesMs(): number {
    return this.#costMs;
  }

  /**
   * Calls `done` at once if the task fits the first slice.
   * @param sinceMs - when the caller began the work that counts towards that slice
   */
  run<T>(steps: Iterator<undefined, T>, sinceMs: number, done: (result: T) => void): void {
    this.#cancel = undefined;
    this.#costMs = 0;
    while (this.#clock.nowMs() - sinceMs < sliceMs) {
      const step = steps.next();
      if (step.done === true) return done(step.value);
    }
    this.#cancel = this.#clock.after(0, () => {
      const startMs = this.#clock.nowMs();
      const costMs = this.#costMs;
      this.run(steps, startMs, done);
      this.#costMs = costMs + this.#clock.nowMs() - startMs;
    });
  }

  cancel(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }
}
