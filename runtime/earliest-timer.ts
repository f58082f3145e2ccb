import type { Cancel, Clock } from "./clock.ts";

/** One timer that runs a task at the earliest of the times requested for it. */
export class EarliestTimer {
  readonly #clock: Clock;
  readonly #task: () => void;
  #pending: { readonly atMs: number; readonly cancel: Cancel } | undefined;
  #isClosed = false;

  constructor(clock: Clock, task: () => void) {
    this.#clock = clock;
    this.#task = task;
  }

  /** Runs the task after `delayMs`, unless it is already due by then. */
  schedule(delayMs: number): void {
    const atMs = this.#clock.nowMs() + delayMs;
    if (this.#isClosed || (this.#pending !== undefined && this.#pending.atMs <= atMs)) return;
    this.#pending?.cancel();
    const cancel = this.#clock.after(delayMs, () => {
      this.#pending = undefined;
      this.#task();
    });
    this.#pending = { atMs, cancel };
  }

  /** Cancels the timer, and ignores later requests. */
  close(): void {
    this.#isClosed = true;
    this.#pending?.cancel();
  }
}
