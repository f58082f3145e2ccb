import type { FailStop } from "./fail-stop.ts";

/**
 * Answers that are due and have not been given. Who is answered may ask again, remove the replica or stop the
 * host, so nobody is called while a group is being worked on.
 */
export class Answers {
  readonly #failStop: FailStop;
  #due: (() => void)[] = [];

  constructor(failStop: FailStop) {
    this.#failStop = failStop;
  }

  /** Keeps an answer for the next `flush`. */
  add(answer: () => void): void {
    this.#due.push(answer);
  }

  /** Gives the answers kept, and those that come up meanwhile. */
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
