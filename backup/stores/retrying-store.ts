import type { Backoff } from "#client/shared";
import { jitteredBackoffMs } from "../base/backoff.ts";
import type { Environment } from "../base/environment.ts";
import { isTransient } from "../base/errors.ts";
import { type Store, StoreError } from "../base/store.ts";

/** The number of first retries, which cover a lost connection and are not logged. */
const quickRetries = 2;
const backoff: Backoff = { minMs: 100, maxMs: 20_000, growth: 3 };
/** The least time between two log lines about requests that back off. */
const repeatLogMs = 30_000;

/** The store has responded that it is overloaded or failing, as with `503 SlowDown`. */
export class BusyError extends StoreError {
  constructor(message: string) {
    super(message, true);
  }
}

export interface RetryOptions extends Pick<Environment, "clock" | "random" | "sleep" | "log"> {
  /** How long one request is retried. With 0 it gets only the quick retries. */
  readonly retryMs: number;
  /** Lets a signal end the retries. Only a command that handles signals needs it; any other exits. */
  readonly onStop?: Environment["onStop"] | undefined;
}

/**
 * Retries each request with exponential back-off and jitter. A store that has never responded gets only the
 * quick retries, because its address is probably wrong.
 *
 * A repeated `create` returns false if its first attempt was stored and only the response was lost. Equal
 * content would not prove that, because an archiver creates an existing marker again to test the store. So
 * the caller compares, as it must after any failed `create`.
 */
export class RetryingStore implements Store {
  readonly location: string;
  readonly #store: Store;
  readonly #options: RetryOptions;
  /** The functions that each end the pause of one request. */
  readonly #pauses = new Set<() => void>();
  #hasResponded = false;
  #isStopped = false;
  #loggedMs = Number.NEGATIVE_INFINITY;

  constructor(store: Store, options: RetryOptions) {
    this.location = store.location;
    this.#store = store;
    this.#options = options;
    options.onStop?.(() => {
      this.#isStopped = true;
      for (const end of this.#pauses) end();
    });
  }

  read(name: string): Promise<Uint8Array | undefined> {
    return this.#retry(() => this.#store.read(name));
  }

  create(name: string, bytes: Uint8Array): Promise<boolean> {
    return this.#retry(() => this.#store.create(name, bytes));
  }

  list(folder: string): Promise<readonly string[]> {
    return this.#retry(() => this.#store.list(folder));
  }

  remove(name: string): Promise<void> {
    return this.#retry(() => this.#store.remove(name));
  }

  async #retry<T>(request: () => Promise<T>): Promise<T> {
    const { clock, retryMs } = this.#options;
    const endMs = clock.nowMs() + retryMs;
    for (let failures = 0; ; failures++) {
      try {
        const result = await request();
        this.#hasResponded = true;
        return result;
      } catch (error) {
        if (!isTransient(error)) throw error;
        this.#hasResponded ||= error instanceof BusyError;
        if (failures >= quickRetries) {
          const leftMs = endMs - clock.nowMs();
          if (!this.#hasResponded || leftMs <= 0) throw error;
          this.#report(error, leftMs);
        }
        await this.#pause(failures);
        if (this.#isStopped) throw error;
      }
    }
  }

  #report(error: Error, leftMs: number): void {
    const { clock, log } = this.#options;
    if (clock.nowMs() - this.#loggedMs < repeatLogMs) return;
    this.#loggedMs = clock.nowMs();
    log(`${error.message}; retrying for up to ${Math.ceil(leftMs / 1_000)} s`);
  }

  #pause(failures: number): Promise<void> {
    if (this.#isStopped) return Promise.resolve();
    const { random, sleep } = this.#options;
    return new Promise((resolve) => {
      const end = (): void => {
        this.#pauses.delete(end);
        resolve();
      };
      this.#pauses.add(end);
      void sleep(jitteredBackoffMs(backoff, failures, random)).then(end);
    });
  }
}
