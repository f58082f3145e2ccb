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

  constructor(clock: Pick<Clock, "nowMs" | "after">) {
    this.#clock = clock;
  }

  get isRunning(): boolean {
    return this.#cancel !== undefined;
  }

  /**
   * Calls `done` at once if the task fits the first slice. Its cost excludes the pauses.
   * @param sinceMs - when the caller began the work that counts towards that slice
   */
  run<T>(steps: Iterator<undefined, T>, sinceMs: number, done: (result: T, costMs: number) => void): void {
    let costMs = 0;
    const slice = (startMs: number): void => {
      this.#cancel = undefined;
      const elapsedMs = (): number => this.#clock.nowMs() - startMs;
      while (elapsedMs() < sliceMs) {
        const step = steps.next();
        if (step.done === true) return done(step.value, costMs + elapsedMs());
      }
      costMs += elapsedMs();
      this.#cancel = this.#clock.after(0, () => slice(this.#clock.nowMs()));
    };
    slice(sinceMs);
  }

  cancel(): void {
    this.#cancel?.();
    this.#cancel = undefined;
  }
}
