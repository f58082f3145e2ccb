import { type Clock, invariant } from "#runtime";
import type { Failure } from "../../core/outcome.ts";
import type { SharedRequest } from "./share.ts";

/** A doubt usually ends after one round trip. */
const checkEveryMs = 10;
const requestsMax = 20_000;
const bytesMax = 64 * 2 ** 20;

const inDoubt: Failure = {
  kind: "failed",
  code: "unavailable",
  detail: "the system clock has stepped, and too few hosts have responded to tell which time is right",
  outcome: "not_applied",
  attempts: 0,
};

interface Held {
  readonly request: SharedRequest;
  readonly bytes: number;
  readonly deadlineMs: number;
  readonly admit: (nowMs: number) => void;
}

/**
 * Holds the requests of a process while its time is in doubt, because their expiries, deadlines and `Date`
 * would follow the wrong one (R112). They continue in the order of their arrival.
 */
export class ClockWait {
  readonly #clock: Clock;
  #held: Held[] = [];
  #bytes = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isHolding(): boolean {
    return this.#held.length > 0 || this.#clock.isInDoubt?.() === true;
  }

  /** Calls `admit` after the doubt, or rejects the request at its timeout or beyond the limits. */
  hold(request: SharedRequest, bytes: number, admit: Held["admit"]): void {
    if (this.#held.length >= requestsMax || this.#bytes > bytesMax) return request.reject(inDoubt);
    this.#keep({ request, bytes, deadlineMs: this.#clock.nowMs() + request.patienceMs(), admit });
  }

  #keep(held: Held): void {
    if (this.#held.length === 0) this.#clock.after(checkEveryMs, () => this.#check());
    this.#held.push(held);
    this.#bytes += held.bytes;
  }

  #check(): void {
    const all = this.#held;
    invariant(all.length > 0, "one timer runs, and only while requests are held (R112)");
    this.#held = [];
    this.#bytes = 0;
    const isInDoubt = this.#clock.isInDoubt?.() === true;
    const nowMs = this.#clock.nowMs();
    for (const held of all) {
      if (!isInDoubt) held.admit(nowMs);
      else if (nowMs >= held.deadlineMs) held.request.reject(inDoubt);
      else this.#keep(held);
    }
  }
}
