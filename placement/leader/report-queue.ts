import { type Address, ProtocolError } from "#proto";
import type { Cancel, Clock, Logger } from "#runtime";

/** A report of this size has hundreds of replicas, and takes about a millisecond. */
const largeReportBytes = 16 * 1024;

/**
 * Handles one large report per turn of the event loop (R13). All nodes send a full report right after an
 * election, and together those would delay the new leader's heartbeats until the next one.
 */
export class ReportQueue {
  readonly #clock: Pick<Clock, "after">;
  readonly #logger: Logger;
  /** A node awaits only the response to its last report, so an earlier one is dropped. */
  readonly #waiting = new Map<Address, () => void>();
  #cancel: Cancel | undefined;

  constructor(clock: Pick<Clock, "after">, logger: Logger) {
    this.#logger = logger;
    this.#clock = clock;
  }

  get isEmpty(): boolean {
    return this.#waiting.size === 0;
  }

  add(from: Address, bytes: number, handle: () => void): void {
    if (bytes < largeReportBytes) {
      this.#waiting.delete(from);
      return handle();
    }
    this.#waiting.set(from, handle);
    this.#schedule();
  }

  stop(): void {
    this.#cancel?.();
  }

  #schedule(): void {
    this.#cancel ??= this.#clock.after(0, () => {
      this.#cancel = undefined;
      const [first] = this.#waiting;
      if (first === undefined) return;
      const [from, handle] = first;
      this.#waiting.delete(from);
      try {
        handle();
      } catch (error) {
        if (!(error instanceof ProtocolError)) throw error;
        this.#logger.warn({ from, err: error }, "dropped a malformed report");
      }
      this.#schedule();
    });
  }
}
