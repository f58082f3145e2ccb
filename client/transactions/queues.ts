/** A place in the queues of some keys. */
export interface Place {
  readonly keys: ReadonlySet<string>;
  /** Resolves when all that joined these queues earlier have left. */
  readonly turn: Promise<unknown>;
  leave(): void;
}

/**
 * First-come, first-served queues for the transactions of one client that update a key. Without them, most
 * runs on a hot key would be wasted, and an unlucky transaction could lose every time. They affect only
 * fairness: the server validates every commit. A transaction joins all its queues at once, so no two wait for
 * each other.
 */
export class KeyQueues {
  readonly #last = new Map<string, Promise<void>>();

  hasAny(keys: readonly string[]): boolean {
    return keys.some((key) => this.#last.has(key));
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
