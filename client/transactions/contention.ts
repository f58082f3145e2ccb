import type { KeyQueues } from "../base/key-queue.ts";
import { sharedByCalls } from "../base/sharing.ts";

/** Limit of the hot keys that a client remembers. */
const hotMax = 1_000;
/** A key stays hot until this many of its reservations in a row have been granted at once. */
const coolingGrants = 3;

/** What one client knows of the competition for keys. It affects only fairness: servers validate commits. */
export class Contention {
  /**
   * The transactions that update a key. Only the first of a queue waits for a reservation, so a hot key takes
   * one connection however many calls wait. Plain writes have queues of their own, and wait for no callback.
   */
  readonly queues: KeyQueues = new Map();
  /** Until this monotonic time, the client assumes that others compete for its keys. */
  hasRivalsUntilMs: number = -Infinity;
  /**
   * The keys whose reservations have had to wait for another client, with the grants left until they cool.
   */
  readonly #hot = new Map<string, number>();

  /** Whether a commit of these keys would probably conflict with one of another client. */
  isHot(keys: readonly string[]): boolean {
    return keys.some((key) => this.#hot.has(key));
  }

  noteReservation(keys: readonly string[], hasWaited: boolean): void {
    if (this.#hot.size > hotMax) this.#hot.clear();
    for (const key of keys) {
      const left = hasWaited ? coolingGrants : (this.#hot.get(key) ?? 0) - 1;
      if (left > 0) this.#hot.set(key, left);
      else this.#hot.delete(key);
    }
  }
}

export const contentionOf: (client: object) => Contention = sharedByCalls(() => new Contention());
