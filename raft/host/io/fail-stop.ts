import type { Logger } from "#runtime";

/**
 * Whether this host still works, and how it ends: by order, or because it must not go on. A node that cannot
 * be sure of its disk or its log stops rather than say something wrong (R8, R11).
 */
export class FailStop {
  readonly #logger: Logger;
  readonly #onFatal: (error: Error) => void;
  readonly #atEnd: () => void;
  #stopped = false;
  #silent = false;

  /**
   * @param onFatal - told once why this node cannot go on
   * @param atEnd - runs at every end, before anything else does
   */
  constructor(logger: Logger, onFatal: (error: Error) => void, atEnd: () => void) {
    this.#logger = logger;
    this.#onFatal = onFatal;
    this.#atEnd = atEnd;
  }

  get stopped(): boolean {
    return this.#stopped;
  }

  /** No answer leaves any more either: after a fatal error what was on its way to disk is unknown (R8). */
  get silent(): boolean {
    return this.#silent;
  }

  /** Runs a part of the host's work; whatever it throws stops the node. */
  guarded(run: () => void): void {
    if (this.#stopped) return;
    try {
      run();
    } catch (error) {
      this.fail(error instanceof Error ? error : new Error(String(error)));
    }
  }

  /** This node must not go on with what might not be on disk, or with a log it cannot read. */
  fail(error: Error): void {
    if (this.#stopped) return;
    this.end("silent");
    this.#logger.error({ err: error }, "the node cannot go on");
    this.#onFatal(error);
  }

  end(how: "silent" | "answering"): void {
    this.#stopped = true;
    this.#silent = how === "silent";
    this.#atEnd();
  }
}
