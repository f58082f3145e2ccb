/** Counts operations in flight, so that a caller can wait until there are none. */
export class InFlightCounter {
  #count = 0;
  #onIdle: (() => void) | undefined;

  /** Starts an operation. Returns a wrapper of `done` that ends it. */
  track<Args extends unknown[]>(done: (...args: Args) => void): (...args: Args) => void {
    this.#count += 1;
    return (...args) => {
      this.#count -= 1;
      done(...args);
      this.#checkIdle();
    };
  }

  whenIdle(run: () => void): void {
    this.#onIdle = run;
    this.#checkIdle();
  }

  #checkIdle(): void {
    const run = this.#onIdle;
    if (run === undefined || this.#count > 0) return;
    this.#onIdle = undefined;
    run();
  }
}
