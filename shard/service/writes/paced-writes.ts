import type { GroupId, NodeId } from "#proto";
import type { GroupHost } from "#raft/host";
import { type Cancel, type Clock, Pace } from "#runtime";

const dispatchEveryMs = 10;
/** The waiting writes may take this share of the limit for the writes in flight. */
const waitingShare = 1 / 4;

/** A queued write. Exactly one of its methods is called, once. */
export interface QueuedWrite {
  readonly bytes: number;
  /** The write is admitted. It may still be rejected. */
  start(): void;
  /** The write was not admitted in time. */
  timeOut(): void;
}

/**
 * Holds writes to the rate that the stores of their shard's replicas accept (R102). Shards take turns, so a
 * bulk load into one does not starve another, and a shard whose replicas have no debt never waits.
 */
export class PacedWrites {
  readonly #clock: Clock;
  readonly #host: Pick<GroupHost, "writeLimit">;
  /** The pace of each node that has limited a shard. All shards that a node limits share its rate. */
  readonly #paces = new Map<NodeId, Pace>();
  /** Shards in the order of their turns, and their writes in arrival order, each with its timer. */
  readonly #waiting = new Map<GroupId, Map<QueuedWrite, Cancel>>();
  #waitingBytes = 0;
  #isScheduled = false;

  constructor(clock: Clock, host: Pick<GroupHost, "writeLimit">) {
    this.#clock = clock;
    this.#host = host;
  }

  /** Whether a write may pass now. If so, it is counted against the rate. */
  tryPass(group: GroupId, bytes: number): boolean {
    if (this.#waiting.size === 0) return this.#trySpend(group, bytes);
    return !this.#waiting.has(group) && this.#host.writeLimit(group) === undefined;
  }

  /**
   * Queues a write that may not pass.
   * @returns false if the queue is full, or no time is left
   */
  wait(group: GroupId, write: QueuedWrite, maxBytes: number, timeoutMs: number): boolean {
    // The second half of the room is for the first write of each shard.
    const roomBytes = (maxBytes * waitingShare) / (this.#waiting.has(group) ? 2 : 1);
    if (this.#waitingBytes >= roomBytes || timeoutMs <= 0) return false;
    const writes = this.#waiting.get(group) ?? new Map<QueuedWrite, Cancel>();
    const cancel = this.#clock.after(timeoutMs, () => {
      this.#remove(group, write);
      write.timeOut();
    });
    this.#waiting.set(group, writes.set(write, cancel));
    this.#waitingBytes += write.bytes;
    this.#schedule();
    return true;
  }

  #schedule(): void {
    if (this.#isScheduled || this.#waiting.size === 0) return;
    this.#isScheduled = true;
    this.#clock.after(dispatchEveryMs, () => {
      this.#isScheduled = false;
      this.#dispatch();
      this.#schedule();
    });
  }

  #dispatch(): void {
    for (const [group, writes] of this.#waiting) {
      const [write] = writes.keys();
      if (write === undefined || !this.#trySpend(group, write.bytes)) continue;
      // The shard moves to the end, where this loop visits it again.
      this.#waiting.delete(group);
      this.#waiting.set(group, writes);
      this.#remove(group, write);
      write.start();
    }
  }

  #remove(group: GroupId, write: QueuedWrite): void {
    const writes = this.#waiting.get(group);
    writes?.get(write)?.();
    writes?.delete(write);
    if (writes?.size === 0) this.#waiting.delete(group);
    this.#waitingBytes -= write.bytes;
  }

  #trySpend(group: GroupId, bytes: number): boolean {
    const limit = this.#host.writeLimit(group);
    if (limit === undefined) return true;
    const pace = this.#paces.get(limit.node) ?? new Pace(this.#clock);
    this.#paces.set(limit.node, pace);
    if (!pace.isOpen(limit.bytesPerS)) return false;
    pace.spend(bytes);
    return true;
  }
}
