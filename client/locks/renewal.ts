import { msOf } from "../arguments/duration.ts";
import { badParameter, KvorumError } from "../base/errors.ts";
import type { Seams } from "../base/seams.ts";
import type { Call, Duration } from "../base/types.ts";
import { sleep } from "../base/within.ts";
import { outsideTransaction } from "../transactions/outside-writes.ts";

/**
 * A TTL expires by the leader's clock. The next leader's can be this far ahead: each is within 500 ms of a
 * third clock.
 */
const skewMs = 1_000;

/** @throws KvorumError `bad_parameter` if the TTL leaves too little time for a renewal */
export function renewableMs(ttl: Duration, what: string): number {
  const ttlMs = msOf(ttl);
  if (ttlMs < 3 * skewMs) throw badParameter(`the ttl of a ${what} must be at least 3 s`);
  return ttlMs;
}

/** Renews a lock or lease every third of its TTL, and signals its loss before the TTL can have ended. */
export class Renewal {
  readonly #seams: Pick<Seams, "nowMs" | "after">;
  readonly #control = new AbortController();
  /** Until this monotonic time, the TTL has certainly not ended. */
  #safeUntilMs = 0;

  /**
   * @param startMs - when the lock or lease was requested; its TTL started no earlier
   * @param renew - throws the reason for the loss
   */
  constructor(
    seams: Pick<Seams, "nowMs" | "after">,
    ttlMs: number,
    startMs: number,
    renew: (call: Call) => Promise<unknown>,
  ) {
    this.#seams = seams;
    this.#keep(ttlMs, startMs, renew).catch((reason: unknown) => this.#lose(reason));
  }

  /** Also reads the clock, because timers are late after the process was blocked. */
  get lost(): AbortSignal {
    if (this.#seams.nowMs() > this.#safeUntilMs)
      this.stop("the TTL may have ended: no renewal succeeded in time");
    return this.#control.signal;
  }

  stop(why: string): void {
    if (!this.#control.signal.aborted) this.#lose(conflict(why));
  }

  /** The listeners of `lost` are no part of a transaction that has acquired or released the lock (R67). */
  #lose(reason: unknown): void {
    outsideTransaction(() => this.#control.abort(reason));
  }

  async #keep(ttlMs: number, startMs: number, renew: (call: Call) => Promise<unknown>): Promise<never> {
    const seams = this.#seams;
    const { signal } = this.#control;
    for (let renewedMs = startMs; ;) {
      this.#safeUntilMs = renewedMs + ttlMs - skewMs;
      await sleep(seams, renewedMs + ttlMs / 3 - seams.nowMs(), signal);
      renewedMs = seams.nowMs();
      await renew({ timeout: Math.max(1, this.#safeUntilMs - renewedMs), signal });
    }
  }
}

/** The renewal of each lock, which a transaction stops when its guard has failed. */
export const renewals: WeakMap<object, Renewal> = new WeakMap();

export function conflict(message: string): KvorumError {
  return new KvorumError("conflict", message, { status: 409, retryable: true, outcome: "not_applied" });
}
