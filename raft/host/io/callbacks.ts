import type { FailStop } from "./fail-stop.ts";

/**
 * Defers callbacks to the end of the turn. A callback may make another request, remove the replica or stop the host, so
 * none may run while a group is being processed.
 */
export class Answers {
  readonly #failStop: FailStop;
  #due: (() => void)[] = [];

  constructor(failStop: FailStop) {
    this.#failStop = failStop;
  }

  add(answer: () => void): void {
    this.#due.push(answer);
  }

  /** Runs the queued callbacks, including those that are queued meanwhile. */
  flush(): void {
    while (this.#due.length > 0 && !this.#failStop.silent) {
      const due = this.#due;
      this.#due = [];
      for (const answer of due) {
        if (this.#failStop.silent) return;
        answer();
      }
    }
  }
}
