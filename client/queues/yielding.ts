import type { Seams } from "../base/seams.ts";
import { atMost, pause } from "../base/within.ts";

/** Handlers start without a break for at most this long. */
const busyMsMax = 100;
/** The longest wait for a late renewal. Its shard may be down, which must not stop the other partitions. */
const renewalWaitMsMax = 1_000;

/** A key with a TTL that must be renewed on time. */
export interface Renewed {
  /** If a renewal is overdue, a promise for its success. It is the same until then, and never rejects. */
  readonly lateRenewal: Promise<unknown> | undefined;
  /** Renews the key now, and lengthens its TTL by `extraMs` from now on. Never rejects. */
  keep(extraMs: number): Promise<void>;
  /** Ends the renewals, and deletes the key. Never rejects. */
  release(): Promise<void>;
}

/**
 * Lets the event loop run between handlers that block it. Claimed jobs follow each other through promises
 * alone, so their times would add up, while no renewal is sent and no completion is stored.
 */
export class Yielding {
  readonly holders: Set<Renewed> = new Set();
  readonly #seams: Pick<Seams, "nowMs" | "after">;
  readonly #awaited = new WeakSet<Promise<unknown>>();
  /** When the event loop was last known to run. */
  #yieldedMs = 0;
  #break: Promise<void> | undefined;

  constructor(seams: Pick<Seams, "nowMs" | "after">) {
    this.#seams = seams;
  }

  /** Notes that a response has just arrived. */
  noteYielded(): void {
    this.#yieldedMs = this.#seams.nowMs();
  }

  /**
   * A handler must start in the same tick as a call that returns undefined, because any other may block.
   * @returns the end of the break, if one is due
   */
  dueBreak(): Promise<void> | undefined {
    if (this.#break !== undefined) return this.#break;
    const isBusy = this.#seams.nowMs() - this.#yieldedMs > busyMsMax;
    const renewals = this.#takeLateRenewals();
    if (isBusy || renewals.length > 0) this.#break = this.#takeBreak(renewals);
    return this.#break;
  }

  async #takeBreak(renewals: readonly Promise<unknown>[]): Promise<void> {
    await pause(this.#seams, 0, undefined);
    await atMost(this.#seams, renewalWaitMsMax, undefined, () => Promise.all(renewals));
    this.noteYielded();
    this.#break = undefined;
  }

  /** Returns each late renewal once. */
  #takeLateRenewals(): Promise<unknown>[] {
    const renewals = [];
    for (const { lateRenewal } of this.holders) {
      if (lateRenewal === undefined || this.#awaited.has(lateRenewal)) continue;
      this.#awaited.add(lateRenewal);
      renewals.push(lateRenewal);
    }
    return renewals;
  }
}
