/**
 * What a client keeps open, so that `close` can end it.
 * @module
 */
import { badParameter } from "./errors.ts";
import { sharedByCalls } from "./sharing.ts";

/** How long a stop waits for the servers to confirm a release. The TTL ends what they do not. */
export const releaseMsMax = 2_000;

/** Ends a handle. It never rejects. */
type End = () => unknown;

/** Handles that end together. */
export class Stage {
  readonly #open = new Set<End>();
  #isClosed = false;

  /** @throws KvorumError `bad_parameter` after `close` */
  checkOpen(): void {
    if (this.#isClosed) throw badParameter("the client is closed");
  }

  /**
   * Registers a handle. One that was being opened during `close` is ended at once.
   * @returns a function that removes it
   * @throws as `checkOpen` does
   */
  add(end: End): () => void {
    if (this.#isClosed) void end();
    this.checkOpen();
    this.#open.add(end);
    return () => this.#open.delete(end);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#open].map((end) => end()));
  }
}

export class Handles {
  /** They end first, because a running job may still need a lock or a watch. */
  readonly workers: Stage = new Stage();
  readonly others: Stage = new Stage();
  #closing: Promise<void> | undefined;

  close(): Promise<void> {
    this.#closing ??= this.workers.close().then(() => this.others.close());
    return this.#closing;
  }
}

export const handlesOf: (client: object) => Handles = sharedByCalls(() => new Handles());
