import { timeoutError } from "../base/errors.ts";
import type { Seams } from "../base/seams.ts";
import type { Call } from "../base/types.ts";
import { atMost, timedOut } from "../base/within.ts";
import type { Caller } from "./caller.ts";

export type Settled<R> = { readonly value: R } | { readonly error: unknown };

/**
 * The time limit and the signal of a call that consists of several requests, and perhaps runs of a user's
 * callback.
 */
export class Deadline {
  readonly #seams: Pick<Seams, "nowMs" | "after" | "onCallback">;
  readonly #options: Call;
  readonly #endMs: number;

  constructor(caller: Caller, options: Call) {
    this.#seams = caller.seams;
    this.#options = options;
    this.#endMs = caller.seams.nowMs() + caller.timeoutMs(options);
  }

  get leftMs(): number {
    return this.#endMs - this.#seams.nowMs();
  }

  /** The options of a request that may take this share of the time left. */
  call(share = 1): Call {
    return { ...this.#options, timeout: Math.max(1, this.leftMs * share) };
  }

  /**
   * Runs a callback, and stops waiting for it when the time is up or the signal aborts.
   * @param method - names the call in the error
   * @throws KvorumError `timeout`, or the signal's reason
   */
  async run<R>(method: string, callback: () => R | Promise<R>): Promise<Settled<R>> {
    const end = this.#seams.onCallback?.();
    const { signal } = this.#options;
    try {
      const result = await atMost(this.#seams, this.leftMs, signal, () => settle(callback));
      if (result !== timedOut) {
        signal?.throwIfAborted();
        // A callback that blocks the thread returns before the timer can fire.
        if (this.leftMs > 0) return result;
        if ("error" in result) throw result.error;
      }
    } finally {
      end?.();
    }
    throw timeoutError(`${method}: the callback did not return before the timeout`, "not_applied");
  }
}

async function settle<R>(run: () => R | Promise<R>): Promise<Settled<R>> {
  try {
    return { value: await run() };
  } catch (error) {
    return { error };
  }
}
