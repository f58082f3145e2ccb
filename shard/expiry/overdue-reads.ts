import type { GroupId } from "#proto";
import type { Clock } from "#runtime";
import type { ExpirySweeper } from "./sweeper.ts";

/** How far two nodes' clocks are assumed to differ, ms. */
const skewMs = 500;

/**
 * Decides whether a read may return a key whose TTL has ended, or is about to end, by this node's clock. The
 * clock never makes a key absent: only the log does, so a key that was seen absent cannot reappear (R26).
 */
export class OverdueReads {
  readonly #clock: Clock;
  readonly #sweeper: ExpirySweeper;

  constructor(clock: Clock, sweeper: ExpirySweeper) {
    this.#clock = clock;
    this.#sweeper = sweeper;
  }

  /** Whether the leader may have expired the key already. A lagging replica must not return it then. */
  mayBeExpired(expiresMs: number): boolean {
    return expiresMs <= this.#clock.wallMicros() / 1000 + skewMs;
  }

  /** Whether a confirmed read must wait for the leader to expire the key. */
  isOverdue(expiresMs: number): boolean {
    return expiresMs <= this.#clock.wallMicros() / 1000;
  }

  /** Expires what is due in a shard led here. `done` runs outside the turn that applies the entry. */
  expire(group: GroupId, done: (mayRead: boolean) => void): void {
    this.#sweeper.expireNow(group, (mayRead) => this.#clock.soon(() => done(mayRead)));
  }
}
