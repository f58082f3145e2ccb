import type { GroupId, NodeId } from "#proto";
import type { GroupHost } from "#raft/host";
import { type Cancel, type Clock, FairQueue, invariant, Pace, type Queued } from "#runtime";
import { ProposalWindow } from "./proposal-window.ts";

const largeBytesMin = 64 * 1024;
/** The share of the configured limit for large writes; the rest is for small ones. */
const largeShare = 3 / 4;
/** The writes of each queue that wait for a rate may take this share of the configured limit. */
const pacedShare = 1 / 4;
/** The interval at which the shards that have exceeded their rate are tried again. */
const resumeEveryMs = 10;

/** The limit that a write has met on arrival, by its value of `rejected_by`. */
export type Hold = "compaction_debt" | "proposed_writes";

/** A queued write. Exactly one of its methods is called, once. */
export interface QueuedWrite {
  readonly group: GroupId;
  readonly bytes: number;
  readonly hold: Hold;
  /** The write is admitted. It may still be rejected, or wait for a lock, so it occupies nothing yet. */
  start(): void;
  /** The write was not admitted in time. */
  timeOut(): void;
}

interface Waiter {
  readonly write: QueuedWrite;
  readonly cancelTimer: Cancel;
}

/** A shard has a line for each hold, so that a write which has passed the rate never waits for it again. */
function lineOf(group: GroupId, hold: Hold): number {
  return hold === "compaction_debt" ? 2 * group + 1 : 2 * group;
}

export interface AdmissionParts {
  readonly clock: Clock;
  readonly host: Pick<GroupHost, "writeLimit">;
  /** The configured limit of the bytes in flight, for both queues. */
  readonly maxBytes: () => number;
}

/** Admission control for a node's writes. Large and small ones have a queue each, so as not to interfere. */
export class WriteAdmission {
  readonly #small: AdmissionQueue;
  readonly #large: AdmissionQueue;

  constructor(parts: AdmissionParts) {
    this.#small = new AdmissionQueue(parts, 1 - largeShare);
    this.#large = new AdmissionQueue(parts, largeShare);
  }

  queueOf(bytes: number): AdmissionQueue {
    return bytes < largeBytesMin ? this.#small : this.#large;
  }
}

/**
 * Admits a write when the proposal window has room (R42), and the stores of its shard's replicas accept its
 * bytes (R102, R103). Shards take turns, so a bulk load into one does not starve another. A shard that has
 * exceeded its rate is paused, and its writes have a separate limit, so it never holds back the other shards.
 */
export class AdmissionQueue {
  readonly #parts: AdmissionParts;
  readonly #share: number;
  readonly #window: ProposalWindow;
  /** The pace of each node that has limited a shard. All shards that a node limits share its rate. */
  readonly #paces = new Map<NodeId, Pace>();
  readonly #waiting = new FairQueue<number, Waiter>();
  readonly #waitingBytes: Record<Hold, number> = { compaction_debt: 0, proposed_writes: 0 };
  #isResumeScheduled = false;
  #isDispatching = false;

  /** @param share - the queue's fraction of the configured limit */
  constructor(parts: AdmissionParts, share: number) {
    this.#parts = parts;
    this.#share = share;
    this.#window = new ProposalWindow(parts.clock);
  }

  /** Whether the window has room for a write of any size. */
  get hasRoom(): boolean {
    return this.#window.hasRoom(this.#parts.maxBytes() * this.#share);
  }

  /**
   * Checks a new write. Unless the rate holds it, it is counted against that rate.
   * @returns undefined if it may be proposed now
   */
  holdOf(group: GroupId, bytes: number): Hold | undefined {
    // A write does not take the rate for which others wait.
    const isWithinRate =
      this.#waitingBytes.compaction_debt === 0
        ? this.#trySpend(group, bytes)
        : this.#parts.host.writeLimit(group) === undefined;
    if (!isWithinRate) return "compaction_debt";
    const isFirst = !this.#waiting.has(lineOf(group, "proposed_writes"));
    return this.hasRoom && isFirst ? undefined : "proposed_writes";
  }

  /**
   * Queues a write that is held.
   * @returns false if the queue is full, or no time is left
   */
  wait(write: QueuedWrite, timeoutMs: number): boolean {
    if (this.#isFullFor(write) || timeoutMs <= 0) return false;
    const { group, hold } = write;
    const line = lineOf(group, hold);
    const isFirst = !this.#waiting.has(line);
    const cancelTimer = this.#parts.clock.after(timeoutMs, () => {
      this.#remove(queued);
      write.timeOut();
    });
    const queued = this.#waiting.add(line, { write, cancelTimer });
    this.#waitingBytes[hold] += write.bytes;
    if (isFirst && hold === "compaction_debt") this.#pause(line);
    return true;
  }

  /**
   * Counts a write that is being proposed.
   * @returns the time to pass to `release`
   */
  occupy(bytes: number): number | undefined {
    return this.#window.occupy(bytes);
  }

  /**
   * Frees a write's bytes, and starts the next writes before it returns.
   * @param proposedAtMs - undefined if the time that the write has taken says nothing about the load
   */
  release(bytes: number, proposedAtMs: number | undefined): void {
    this.#window.release(bytes, proposedAtMs);
    this.#dispatch();
  }

  #isFullFor({ group, hold }: QueuedWrite): boolean {
    const maxBytes = this.#parts.maxBytes();
    const waitingBytes = this.#waitingBytes[hold];
    if (hold === "proposed_writes")
      return this.#window.proposedBytes + waitingBytes >= maxBytes * this.#share;
    // The second half of the room is for the first write of each shard.
    return waitingBytes >= (maxBytes * pacedShare) / (this.#waiting.has(lineOf(group, hold)) ? 2 : 1);
  }

  /** Does not recurse, although a write that fails at once is released within its `start`. */
  #dispatch(): void {
    if (this.#isDispatching || this.#waiting.isEmpty) return;
    this.#isDispatching = true;
    try {
      this.#startWaiting();
    } finally {
      this.#isDispatching = false;
    }
  }

  #startWaiting(): void {
    while (this.hasRoom) {
      const queued = this.#waiting.nextTurn();
      if (queued === undefined) return;
      const { write, cancelTimer } = queued.item;
      if (write.hold === "compaction_debt" && !this.#trySpend(write.group, write.bytes)) {
        this.#pause(queued.key);
        continue;
      }
      cancelTimer();
      this.#remove(queued);
      write.start();
    }
  }

  #remove(queued: Queued<number, Waiter>): void {
    const { hold, bytes } = queued.item.write;
    const waitingBytes = this.#waitingBytes;
    this.#waiting.remove(queued);
    waitingBytes[hold] -= bytes;
    invariant(waitingBytes[hold] >= 0, "a write returns the bytes with which it was queued (R41)");
    invariant(
      !this.#waiting.isEmpty || waitingBytes.compaction_debt + waitingBytes.proposed_writes === 0,
      "an empty queue of writes holds no bytes (R41)",
    );
  }

  #pause(line: number): void {
    this.#waiting.pause(line);
    if (this.#isResumeScheduled) return;
    this.#isResumeScheduled = true;
    this.#parts.clock.after(resumeEveryMs, () => {
      this.#isResumeScheduled = false;
      this.#waiting.resumeAll();
      this.#dispatch();
    });
  }

  #trySpend(group: GroupId, bytes: number): boolean {
    const limit = this.#parts.host.writeLimit(group);
    if (limit === undefined) return true;
    const pace = this.#paces.getOrInsertComputed(limit.node, () => new Pace(this.#parts.clock));
    if (!pace.isOpen(limit.bytesPerS)) return false;
    pace.spend(bytes);
    return true;
  }
}
