import type { LeaseId } from "#proto";
import type { Cancel } from "#runtime";
import { deleteMembers } from "./members.ts";
import { Calls, type LeaseBackend, run } from "./procedure.ts";

/** Leases whose keys are being deleted at once. */
const runningMax = 32;
/** Lets the router that revoked a lease delete its keys first, so that the two transactions rarely conflict. */
const startDelayMs = 50;
const timeoutMs = 3_000;
const retryMs = 500;

/** Deletes the keys of the ended leases that this node's shards report, and retries until they are gone (R62). */
export class Reaper {
  readonly #backend: LeaseBackend;
  /** When each waiting lease is due, in monotonic ms. A lease that has failed moves to the end. */
  readonly #waiting = new Map<LeaseId, number>();
  readonly #running = new Set<LeaseId>();
  #cancelTimer: Cancel | undefined;
  #isClosed = false;

  constructor(backend: LeaseBackend) {
    this.#backend = backend;
  }

  /** Ended leases whose keys are not known to be deleted. */
  get backlog(): number {
    return this.#waiting.size + this.#running.size;
  }

  /** Only sets a timer, so it may be called while an entry is applied. */
  add(lease: LeaseId, delayMs: number = startDelayMs): void {
    if (this.#isClosed) return;
    this.#waiting.set(lease, this.#backend.clock.nowMs() + delayMs);
    this.#schedule(startDelayMs);
  }

  close(): void {
    this.#isClosed = true;
    this.#waiting.clear();
    this.#cancelTimer?.();
  }

  #schedule(delayMs: number): void {
    if (this.#waiting.size === 0) return;
    if (delayMs > 0 && this.#cancelTimer !== undefined) return;
    this.#cancelTimer?.();
    this.#cancelTimer = this.#backend.clock.after(delayMs, () => this.#startDue());
  }

  #startDue(): void {
    this.#cancelTimer = undefined;
    const nowMs = this.#backend.clock.nowMs();
    for (const [lease, dueMs] of this.#waiting) {
      if (this.#running.size >= runningMax) break;
      if (dueMs > nowMs || this.#running.has(lease)) continue;
      this.#waiting.delete(lease);
      this.#running.add(lease);
      run(deleteMembers(new Calls(this.#backend, timeoutMs), lease), (failure) => {
        this.#running.delete(lease);
        if (failure === undefined) this.#schedule(0);
        else this.add(lease, retryMs);
      });
    }
    this.#schedule(startDelayMs);
  }
}
