/**
 * What a client has started or keeps open, so that `close` can finish or end it.
 * @module
 */
import { badParameter } from "./errors.ts";
import type { Seams } from "./seams.ts";
import { sharedByCalls } from "./sharing.ts";
import { atMost } from "./within.ts";

/** How long a stop waits for the servers to confirm a release. The TTL ends what they do not. */
export const releaseMsMax = 2_000;

/** How often `close` checks that the cluster still responds. */
const checkMs = 100;

/** The part of a `Caller` that its handles need. */
export interface Client {
  readonly seams: Pick<Seams, "after" | "warn">;
  /** The number of requests that have succeeded. */
  readonly successes: number;
}

/** Ends a handle. It never rejects. */
type End = () => unknown;

/** Handles that end together. */
export class Stage {
  readonly #open = new Set<End>();
  #isClosed = false;
  #closing: Promise<unknown> | undefined;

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

  close(): Promise<unknown> {
    this.#isClosed = true;
    this.#closing ??= Promise.all([...this.#open].map((end) => end()));
    return this.#closing;
  }
}

export class Handles {
  /** They end first, because a running job may still need a lock or a watch. */
  readonly workers: Stage = new Stage();
  readonly others: Stage = new Stage();
  /** The job attempts whose handlers are running the user's code, and not waiting for their completion. */
  readonly handlers: Set<object> = new Set();
  readonly #calls = new Set<Promise<unknown>>();

  /** @returns another promise, so that a failure that the program does not handle is still reported */
  track<T>(call: Promise<T>): Promise<T> {
    this.#calls.add(call);
    return call.finally(() => this.#calls.delete(call));
  }

  /**
   * Waits for the workers and the started calls, and then ends the other handles: a write may depend on a
   * lock or lease. Later calls do not prolong the wait. It is given up after `releaseMsMax` in which no
   * handler has run and no request has succeeded, so a long backlog on a working cluster is not lost.
   */
  async close(client: Client): Promise<void> {
    let isFinished = false;
    const finished = this.workers.close().then(async () => {
      await Promise.allSettled(this.#calls);
      isFinished = true;
    });
    for (let silentMs = 0; !isFinished && silentMs < releaseMsMax;) {
      const { successes } = client;
      await atMost(client.seams, checkMs, undefined, () => finished);
      silentMs = client.successes > successes || this.handlers.size > 0 ? 0 : silentMs + checkMs;
    }
    if (!isFinished) client.seams.warn?.("close: no response for 2 s; unfinished calls may be lost", true);
    await this.others.close();
  }
}

export const handlesOf: (client: object) => Handles = sharedByCalls(() => new Handles());
