import type { Backoff } from "#client/shared";
import type { Random } from "#runtime";
import { jitteredBackoffMs } from "../base/backoff.ts";
import { sleep, type Timers } from "../base/environment.ts";
import { BackupError, ClusterError, KeyError } from "../base/errors.ts";
import { StoreError } from "../base/store.ts";

const backoff: Backoff = { minMs: 100, maxMs: 5_000 };
/** A failure that goes on is logged again after this long, or when the cluster reports another code. */
const repeatLogMs = 60_000;
/** A task's failure counts as lasting after this many consecutive ones. */
const lastingFailures = 4;

/** An error that no retry can fix, and that ends the archiver. */
export class FatalError extends BackupError {}

/** Counts and logs the failures of an archiver, and paces its retries. */
export class Retries {
  readonly errors: Record<"store" | "cluster", number> = { store: 0, cluster: 0 };
  /** The message of the latest failure. */
  lastError = "";
  /** Until the archiver has worked once, a rejected request means a wrong argument, and is not retried. */
  hasWorked = false;
  readonly #clock: Timers;
  readonly #random: Random;
  readonly #log: (text: string) => void;
  readonly #loggedMs = new Map<string, number>();
  /** The latest message of each task whose failure is lasting. */
  readonly #lasting = new Map<string, string>();

  constructor(clock: Timers, random: Random, log: (text: string) => void) {
    this.#random = random;
    this.#clock = clock;
    this.#log = log;
  }

  /** The message of a task that has failed several times, and has not succeeded since. */
  get lastingError(): string | undefined {
    return [...this.#lasting.values()].at(-1);
  }

  /**
   * Retries `attempt` until it succeeds.
   * @param what - names the task in the log
   */
  async run<T>(what: string, attempt: () => Promise<T>): Promise<T> {
    try {
      for (let failures = 0; ; failures++) {
        try {
          return await attempt();
        } catch (error) {
          if (failures >= lastingFailures && error instanceof Error)
            this.#lasting.set(what, `${what}: ${error.message}`);
          await this.backOff(what, error, failures);
        }
      }
    } finally {
      this.#lasting.delete(what);
    }
  }

  /**
   * Counts and logs a failure, and waits before the retry.
   * @param failures - the number of consecutive failures before this one
   * @throws `error` if it must not be retried
   */
  async backOff(what: string, error: unknown, failures: number): Promise<void> {
    if (!(error instanceof BackupError) || error instanceof FatalError || error instanceof KeyError)
      throw error;
    if (!this.hasWorked && isRejection(error)) throw error;
    this.errors[error instanceof StoreError ? "store" : "cluster"] += 1;
    this.lastError = `${what}: ${error.message}`;
    const nowMs = this.#clock.nowMs();
    for (const [task, atMs] of this.#loggedMs) if (nowMs - atMs >= repeatLogMs) this.#loggedMs.delete(task);
    const failure = `${what} ${error instanceof ClusterError ? error.problem.code : ""}`;
    if (!this.#loggedMs.has(failure)) {
      this.#loggedMs.set(failure, nowMs);
      this.#log(`${this.lastError}; retrying`);
    }
    await sleep(this.#clock, jitteredBackoffMs(backoff, failures, this.#random));
  }
}

function isRejection(error: BackupError): boolean {
  if (error instanceof StoreError) return error.kind === "failed";
  return error instanceof ClusterError && [400, 401, 403].includes(error.problem.status ?? 0);
}
