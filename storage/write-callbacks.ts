import { StorageError } from "./errors.ts";

interface Waiting {
  readonly at: number;
  readonly sync: boolean;
  readonly done: (error?: Error) => void;
}

/** The `done` of writes whose syncs are under way: runs them in the order of the writes, each once. */
export class WriteCallbacks {
  /** Oldest first. The first always waits for a sync. */
  readonly #waiting: Waiting[] = [];

  /** Whether a write waits for a sync. */
  get waits(): boolean {
    return this.#waiting.length > 0;
  }

  /**
   * Takes in the next write. One that needs no sync is called back at once where none before it waits.
   * @param at - its place in the order, never lower than the one before
   */
  add(at: number, sync: boolean, done: (error?: Error) => void): void {
    if (sync || this.#waiting.length > 0) this.#waiting.push({ at, sync, done });
    else done();
  }

  /** All writes up to place `at` are durable. */
  durable(at: number): void {
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      if (next.sync && next.at > at) return;
      this.#waiting.shift();
      next.done();
    }
  }

  /** Nothing more will be durable (R8): the oldest write that waits hears `error`, the others `stopped`. */
  fail(error: StorageError): void {
    let told = error;
    for (const { done } of this.#waiting.splice(0)) {
      done(told);
      told = stopped();
    }
  }
}

/** For writes after one that failed. */
export function stopped(): StorageError {
  return new StorageError("stopped", "an earlier write failed; no further writes are accepted");
}
