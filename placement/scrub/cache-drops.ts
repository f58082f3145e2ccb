import { type Clock, invariant } from "#runtime";
import type { Caches } from "#storage";

/**
 * Empties the store's caches for scrubs, because a cached block hides the damage of its copy on the disk
 * (R106). Requests are slower afterwards, so the checks of one run or period share a drop.
 */
export class CacheDrops {
  readonly #caches: Pick<Caches, "drop">;
  readonly #clock: Pick<Clock, "nowMs">;
  #startedMs = Number.NEGATIVE_INFINITY;
  /** Defined while a drop is in flight. Only the latest caller waits for it. */
  #waiting: (() => void) | undefined;

  constructor(caches: Pick<Caches, "drop">, clock: Pick<Clock, "nowMs">) {
    this.#caches = caches;
    this.#clock = clock;
  }

  /** Calls `done`, possibly at once, after a drop that started at most `ageMsMax` before this call. */
  ensure(ageMsMax: number, done: () => void): void {
    this.#ensureSince(this.#clock.nowMs() - ageMsMax, done);
  }

  #ensureSince(sinceMs: number, done: () => void): void {
    const isDropping = this.#waiting !== undefined;
    if (!isDropping && this.#startedMs >= sinceMs) return done();
    this.#waiting = () => this.#ensureSince(sinceMs, done);
    if (isDropping) return;
    this.#startedMs = this.#clock.nowMs();
    this.#caches.drop(() => {
      const waiting = this.#waiting;
      invariant(waiting !== undefined, "a drop of the caches ends once");
      this.#waiting = undefined;
      waiting();
    });
  }
}
