import type { GroupId } from "#proto";
import { type Clock, EarliestTimer, invariant } from "#runtime";

/** A long poll that waits for a shard to change. */
export interface Waiter {
  readonly group: GroupId;
  /** The deadline, in monotonic ms. */
  readonly deadlineMs: number;
  /** The memory that it holds. */
  readonly bytes: number;
}

/** The minimum timer delay, so that nearby deadlines share one firing. */
const timerDelayMsMin = 20;

/** The long polls that wait on this node, by shard. One timer serves all their deadlines. */
export class LongPolls<W extends Waiter> {
  readonly #clock: Clock;
  readonly #onDeadline: (waiter: W) => void;
  readonly #groups: Map<GroupId, Set<W>> = new Map();
  #bytes = 0;
  readonly #timer: EarliestTimer;

  /** @param onDeadline - receives a poll that was removed at its deadline */
  constructor(clock: Clock, onDeadline: (waiter: W) => void) {
    this.#clock = clock;
    this.#onDeadline = onDeadline;
    this.#timer = new EarliestTimer(clock, () => this.#expireDue());
  }

  get bytes(): number {
    return this.#bytes;
  }

  has(group: GroupId): boolean {
    return this.#groups.has(group);
  }

  add(waiter: W): void {
    const waiters = this.#groups.get(waiter.group) ?? new Set();
    invariant(!waiters.has(waiter), "a poll waits once, so that it gets one response");
    this.#groups.set(waiter.group, waiters.add(waiter));
    this.#bytes += waiter.bytes;
    this.#wakeAt(waiter.deadlineMs);
  }

  /** Removes and returns all polls of a shard. */
  take(group: GroupId): readonly W[] {
    const taken = [...(this.#groups.get(group) ?? [])];
    this.#groups.delete(group);
    for (const { bytes } of taken) this.#bytes -= bytes;
    return taken;
  }

  close(): void {
    this.#timer.close();
    this.#groups.clear();
  }

  #wakeAt(deadlineMs: number): void {
    this.#timer.schedule(Math.max(deadlineMs - this.#clock.nowMs(), timerDelayMsMin));
  }

  #expireDue(): void {
    const nowMs = this.#clock.nowMs();
    const due: W[] = [];
    let nextMs = Number.POSITIVE_INFINITY;
    for (const [group, waiters] of this.#groups) {
      for (const waiter of waiters) {
        if (waiter.deadlineMs > nowMs) {
          nextMs = Math.min(nextMs, waiter.deadlineMs);
          continue;
        }
        waiters.delete(waiter);
        this.#bytes -= waiter.bytes;
        due.push(waiter);
      }
      if (waiters.size === 0) this.#groups.delete(group);
    }
    if (nextMs < Number.POSITIVE_INFINITY) this.#wakeAt(nextMs);
    for (const waiter of due) this.#onDeadline(waiter);
  }
}
