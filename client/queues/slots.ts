import { invariant } from "../base/invariant.ts";

/** The concurrency that the partitions of one worker share, and the waits that depend on it. */
export class Slots {
  declare readonly total: number;
  /** The slots that neither run a job nor are reserved for a claim. */
  declare free: number;
  /** The consumers whose claimed jobs wait for slots. Those jobs go before any new claim. */
  starting = 0;
  /** The attempts that have started, and whose outcome is not yet stored. */
  unsettled = 0;
  readonly #waiters = new Set<() => void>();

  constructor(total: number) {
    this.total = total;
    this.free = total;
  }

  /** Whether all slots are free and all outcomes stored, so that the worker's death would lose no attempt. */
  get isIdle(): boolean {
    return this.free === this.total && this.unsettled === 0;
  }

  /**
   * Resolves once `isMet` returns true. It is called now and at each `notify`, the longest waiter's first, so
   * it can take a slot before another does.
   */
  until(isMet: () => unknown): Promise<void> {
    return new Promise((resolve) => {
      const check = (): void => {
        if (isMet() && this.#waiters.delete(check)) resolve();
      };
      this.#waiters.add(check);
      check();
    });
  }

  /**
   * Reports that a condition may have changed.
   * @param released - the slots that have become free
   */
  notify(released = 0): void {
    invariant(this.free + released <= this.total, "a slot is released once");
    this.free += released;
    for (const check of this.#waiters) check();
  }
}
