import type { FailStop } from "./fail-stop.ts";

/**
 * Defers callbacks to the end of a turn, or of the confirmation of reads. A callback may make another
 * request, remove the replica or stop the host, so none may run while a group is being processed.
 */
export class CallbackQueue {
  readonly #failStop: FailStop;
  #due: (() => void)[] = [];

  constructor(failStop: FailStop) {
    this.#failStop = failStop;
  }

  add(callback: () => void): void {
    this.#due.push(callback);
  }

  /** Runs the queued callbacks, including those that are queued meanwhile. */
  flush(): void {
    while (this.#due.length > 0 && !this.#failStop.silent) {
      const due = this.#due;
      this.#due = [];
      for (const callback of due) {
        if (this.#failStop.silent) return;
        callback();
      }
    }
  }
}
