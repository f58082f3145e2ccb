/**
 * The request that reads the servers' time.
 * @module
 */

import { ignore } from "../../arguments/check.ts";
import { keepInRequest } from "../../base/sharing.ts";
import type { Call } from "../../base/types.ts";
import { atMost } from "../../base/within.ts";
import { Deadline } from "../../requests/deadline.ts";
import { op, when } from "../../requests/operations.ts";
import type { Space } from "../../requests/space.ts";
import { sendTransaction } from "../../transactions/txn.ts";
import type { ServerClock } from "./clock.ts";

/** Any TTL would do that cannot end within the transaction. */
const probeTtlMs = 60_000;

/** Takes readings in one partition. Concurrent callers share the requests. */
export class Readings {
  /** The number of requests that have started. Those after a given count show a time after it was read. */
  started = 0;
  /** When the latest successful request was sent, in monotonic time. */
  #sentMs = -Infinity;
  readonly #space: Space;
  readonly #clock: ServerClock;
  readonly #probeKey: string;
  readonly #announcedKey: string | undefined;
  /** The number of that request. */
  #succeeded = 0;
  /** The latest request, until it ends. It never rejects. */
  #inFlight: Promise<unknown> | undefined;

  /** @param announcedKey - an empty key that each request creates if it is absent */
  constructor(space: Space, clock: ServerClock, prefix: string, announcedKey?: string) {
    this.#space = space;
    this.#clock = clock;
    this.#probeKey = `${prefix}clock`;
    this.#announcedKey = announcedKey;
  }

  /**
   * Resolves once the clock has a reading from a later request than the first `since`.
   * @param since - a value of `started`. By default, the reading is taken during this call.
   */
  async take(call: Call = {}, since: number = this.started): Promise<void> {
    const { caller } = this.#space;
    const deadline = new Deadline(caller, call);
    // The request in flight may be too old, and the next one may fail by its own caller's options.
    for (let waits = 0; waits < 2 && this.#succeeded <= since; waits++) {
      const inFlight = this.#inFlight;
      if (inFlight === undefined) break;
      await atMost(caller.seams, deadline.leftMs, call.signal, () => inFlight);
    }
    if (this.#succeeded > since) return;
    const sent = this.#send(deadline.call());
    const forget = (): void => {
      if (this.#inFlight === ended) this.#inFlight = undefined;
    };
    const ended = sent.catch(ignore).then(forget);
    this.#inFlight = ended;
    keepInRequest(forget);
    await sent;
  }

  /** Takes a reading unless there is one that is younger than `ageMsMax`, and probably still right. */
  async keepFresh(ageMsMax: number, call?: Call): Promise<void> {
    const ageMs = this.#space.caller.seams.nowMs() - this.#sentMs;
    if (ageMs >= ageMsMax || this.#clock.isDisturbed) await this.take(call, this.#succeeded);
  }

  /** The transaction reads the expiry of a key that it creates and deletes. */
  async #send(call: Call): Promise<void> {
    this.started += 1;
    const number = this.started;
    const sentMs = this.#space.caller.seams.nowMs();
    const key = this.#probeKey;
    const announced = this.#announcedKey;
    const probe = [op.put(key, "", { ttl: probeTtlMs }), op.get(key), op.delete(key)];
    const transaction = announced
      ? { if: [when.absent(announced)], then: [...probe, op.put(announced, "")], else: probe }
      : { then: probe };
    // A reading is safe to repeat, and an idempotency key would depend on the client's wall clock.
    const { results } = await sendTransaction(this.#space, transaction, false, call);
    this.#clock.note(results[1]?.expires, probeTtlMs, sentMs);
    this.#succeeded = Math.max(this.#succeeded, number);
    this.#sentMs = Math.max(this.#sentMs, sentMs);
  }
}
