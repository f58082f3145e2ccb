import { invariant } from "#runtime";
import type { Done } from "./engine.ts";
import { StorageError } from "./errors.ts";

interface Waiting {
  readonly at: number;
  readonly sync: boolean;
  readonly done: Done;
}

/** Queues the callbacks of writes that wait for a sync, and runs each once, in write order. */
export class WriteCallbacks {
  /** The waiting callbacks, oldest first. The first one always needs a sync. */
  readonly #waiting: Waiting[] = [];

  /** Whether a write waits for a sync. */
  get hasWaiting(): boolean {
    return this.#waiting.length > 0;
  }

  /**
   * Adds the next write. One that needs no sync completes at once, unless an earlier write is still waiting.
   * @param at - the write's position
   */
  add(at: number, sync: boolean, done: Done): void {
    invariant(
      at >= (this.#waiting.at(-1)?.at ?? at),
      "writes complete in the order of their positions (R14)",
    );
    if (sync || this.#waiting.length > 0) this.#waiting.push({ at, sync, done });
    else done();
  }

  /** Completes the writes up to position `at`, which are now durable. */
  durable(at: number): void {
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      if (next.sync && next.at > at) return;
      this.#waiting.shift();
      next.done();
    }
  }

  /** Fails all waiting writes (R8): the oldest with `error`, the others with `stopped`. */
  fail(error: StorageError): void {
    let reported = error;
    for (const { done } of this.#waiting.splice(0)) {
      done(reported);
      reported = stopped();
    }
  }
}

/**
 * The error of every write after a failed one.
 * @param cause - the first failure, which no caller has received if it occurred in the background
 */
export function stopped(cause?: Error): StorageError {
  return new StorageError("stopped", "an earlier write failed; no further writes are accepted", cause);
}
