/** Counts what is under way, for what has to wait until nothing is. */
export class UnderWay {
  #count = 0;
  #onIdle: (() => void) | undefined;

  /** Counts until `done` is called, and passes it on. */
  until<Args extends unknown[]>(done: (...args: Args) => void): (...args: Args) => void {
    this.#count += 1;
    return (...args) => {
      this.#count -= 1;
      done(...args);
      this.#noteIdle();
    };
  }

  whenIdle(run: () => void): void {
    this.#onIdle = run;
    this.#noteIdle();
  }

  #noteIdle(): void {
    const run = this.#onIdle;
    if (run === undefined || this.#count > 0) return;
    this.#onIdle = undefined;
    run();
  }
}
