/** A place in the queues of some keys. */
export interface Place {
  readonly keys: ReadonlySet<string>;
  /** Resolves when all that joined these queues earlier have left. */
  readonly turn: Promise<unknown>;
  leave(): void;
}

/** Limit of the hot keys that a client remembers. */
const hotMax = 1_000;

/**
 * First-come, first-served queues for the transactions of one client that update a key. Only the first of a
 * queue waits for a reservation, so a hot key takes one connection however many calls wait, and servers
 * without reservations see one commit at a time. The queues affect only fairness: the server validates every
 * commit. A transaction joins all its queues at once, so no two wait for each other.
 */
export class KeyQueues {
  /** The client requests no reservation before this monotonic time. */
  reservesFromMs: number = -Infinity;
  readonly #last = new Map<string, Promise<void>>();
  /** The keys whose last reservation had to wait for another client. */
  readonly #hot = new Set<string>();

  /** Whether a commit of these keys would probably conflict. */
  isContended(keys: readonly string[]): boolean {
    return keys.some((key) => this.#last.has(key) || this.#hot.has(key));
  }

  setHot(keys: readonly string[], isHot: boolean): void {
    if (this.#hot.size > hotMax) this.#hot.clear();
    for (const key of keys) this.#hot[isHot ? "add" : "delete"](key);
  }

  join(keys: readonly string[]): Place {
    const turn = Promise.all(keys.map((key) => this.#last.get(key)));
    let release = (): void => {};
    const left = new Promise<void>((resolve) => {
      release = resolve;
    });
    for (const key of keys) this.#last.set(key, left);
    const leave = (): void => {
      for (const key of keys) if (this.#last.get(key) === left) this.#last.delete(key);
      release();
    };
    return { keys: new Set(keys), turn, leave };
  }
}
