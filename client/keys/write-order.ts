/**
 * Keeps the writes of one client to one key in the order of their calls (R122, ADR 112). Requests can
 * overtake each other, so a write is sent only after the earlier ones of its key have ended.
 * @module
 */
import { type KvorumError, timeoutError } from "../base/errors.ts";
import { type KeyQueues, QueueEntry } from "../base/key-queue.ts";
import { sharedByCalls } from "../base/sharing.ts";
import type { Call } from "../base/types.ts";
import { timedOut, within } from "../base/within.ts";
import type { Caller } from "../requests/caller.ts";

/** An update whose function takes longer leaves its queue, because it may be waiting for a later write. */
export const updateHoldMsMax = 1_000;

const queuesOf = sharedByCalls((): KeyQueues => new Map());

/** A write's place among those of its client. */
export class WriteEntry<Write = unknown> extends QueueEntry<Write> {
  readonly #caller: Caller;

  constructor(caller: Caller, ids: Iterable<string>, kind?: string) {
    super(queuesOf(caller) as KeyQueues<Write>, ids, kind);
    this.#caller = caller;
  }

  /**
   * Resolves when the earlier writes have ended.
   * @throws KvorumError `timeout` after `timeoutMs`, or the signal's reason
   */
  async wait(timeoutMs: number, { signal }: Call): Promise<void> {
    if (!this.mustWait) return;
    try {
      await within(this.#caller.seams, timeoutMs, signal, () => this.ready());
    } catch (error) {
      // A batch may have taken the write just before the timeout.
      if (error === timedOut && !this.mustWait) return;
      this.offer = undefined;
      if (error !== timedOut) throw error;
      throw queueTimeoutError();
    }
  }
}

export function queueTimeoutError(): KvorumError {
  return timeoutError("timed out behind this client's earlier writes to the key", "not_applied");
}
