import type { Logger } from "#runtime";

/**
 * Tracks whether the host has stopped, on request or after a fatal error. A node that cannot trust its disk
 * or its log stops instead of sending a wrong message or result (R8, R11).
 */
export class FailStop {
  readonly #logger: Logger;
  readonly #onFatal: (error: Error) => void;
  readonly #onStop: () => void;
  #stopped = false;
  #silent = false;

  /**
   * @param onFatal - called once with the fatal error
   * @param onStop - called first whenever the host stops, for any reason
   */
  constructor(logger: Logger, onFatal: (error: Error) => void, onStop: () => void) {
    this.#logger = logger;
    this.#onFatal = onFatal;
    this.#onStop = onStop;
  }

  get stopped(): boolean {
    return this.#stopped;
  }

  /** Whether callbacks are suppressed too. A fatal error leaves in-flight writes' outcome unknown (R8). */
  get silent(): boolean {
    return this.#silent;
  }

  /** Runs `run` unless the host has stopped. Any exception stops the node. */
  guarded(run: () => void): void {
    if (this.#stopped) return;
    try {
      run();
    } catch (error) {
      this.fail(error instanceof Error ? error : new Error(String(error)));
    }
  }

  /** Stops the host after a fatal error, such as a failed write or an unreadable log. */
  fail(error: Error): void {
    if (this.#stopped) return;
    this.stop("silent");
    this.#logger.error({ err: error }, "fatal error; stopping the node");
    this.#onFatal(error);
  }

  stop(how: "silent" | "graceful"): void {
    this.#stopped = true;
    this.#silent = how === "silent";
    this.#onStop();
  }
}
