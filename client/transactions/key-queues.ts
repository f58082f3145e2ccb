import { sharedByCalls } from "../base/sharing.ts";

/** A place in the queues of some keys. */
export interface Place {
  readonly keys: ReadonlySet<string>;
  /** Resolves when all that joined these queues earlier have left. */
  readonly ready: Promise<unknown>;
  leave(): void;
}

/** Limit of the hot keys that a client remembers. */
const hotMax = 1_000;
/** A key stays hot until this many of its reservations in a row have been granted at once. */
const coolingGrants = 3;

/**
 * First-come, first-served queues for the transactions of one client that update a key. Only the first of a
 * queue waits for a reservation, so a hot key takes one connection however many calls wait, and servers
 * without reservations see one commit at a time. The queues affect only fairness: the server validates every
 * commit. A transaction joins all its queues at once, so no two wait for each other.
 */
export class KeyQueues {
  /** The client requests no reservation before this monotonic time. */
  reservesFromMs: number = -Infinity;
  /** Until this monotonic time, the client assumes that others compete for its keys. */
  hasRivalsUntilMs: number = -Infinity;
  readonly #last = new Map<string, Promise<void>>();
  /**
   * The keys whose reservations have had to wait for another client, with the grants left until they cool.
   */
  readonly #hot = new Map<string, number>();

  hasAny(keys: readonly string[]): boolean {
    return keys.some((key) => this.#last.has(key));
  }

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

  join(keys: readonly string[]): Place {
    const ready = Promise.all(keys.map((key) => this.#last.get(key)));
    let release = (): void => {};
    const left = new Promise<void>((resolve) => {
      release = resolve;
    });
    for (const key of keys) this.#last.set(key, left);
    const leave = (): void => {
      for (const key of keys) if (this.#last.get(key) === left) this.#last.delete(key);
      release();
    };
    return { keys: new Set(keys), ready, leave };
  }
}

export const queuesOf: (client: object) => KeyQueues = sharedByCalls(() => new KeyQueues());
