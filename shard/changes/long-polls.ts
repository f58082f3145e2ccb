import type { GroupId } from "#proto";
import type { Cancel, Clock } from "#runtime";

/** A long poll that waits for a shard to change. */
export interface Waiter {
  readonly group: GroupId;
  /** The deadline, in monotonic ms. */
  readonly endMs: number;
  /** The memory that it holds. */
  readonly bytes: number;
}

/** The minimum timer delay, so that nearby deadlines share one firing. */
const leastRestMs = 20;

/** The long polls that wait on this node, by shard. One timer serves all their deadlines. */
export class Waiting<W extends Waiter> {
  readonly #clock: Clock;
  readonly #end: (waiter: W) => void;
  readonly #groups: Map<GroupId, Set<W>> = new Map();
  #bytes = 0;
  #timer: { readonly atMs: number; readonly cancel: Cancel } | undefined;

  /** @param onDeadline - receives a poll that was removed at its deadline */
  constructor(clock: Clock, end: (waiter: W) => void) {
    this.#clock = clock;
    this.#end = end;
  }

  get bytes(): number {
    return this.#bytes;
  }

  has(group: GroupId): boolean {
    return this.#groups.has(group);
  }

  add(waiter: W): void {
    const known = this.#groups.get(waiter.group);
    if (known === undefined) this.#groups.set(waiter.group, new Set([waiter]));
    else known.add(waiter);
    this.#bytes += waiter.bytes;
    this.#wakeAt(waiter.endMs);
  }

  /** Removes and returns all polls of a shard. */
  take(group: GroupId): readonly W[] {
    const taken = [...(this.#groups.get(group) ?? [])];
    this.#groups.delete(group);
    for (const { bytes } of taken) this.#bytes -= bytes;
    return taken;
  }

  close(): void {
    this.#timer?.cancel();
    this.#groups.clear();
  }

  #wakeAt(endMs: number): void {
    const atMs = Math.max(endMs, this.#clock.nowMs() + leastRestMs);
    if (this.#timer !== undefined && this.#timer.atMs <= atMs) return;
    this.#timer?.cancel();
    this.#timer = { atMs, cancel: this.#clock.after(atMs - this.#clock.nowMs(), () => this.#look()) };
  }

  #look(): void {
    this.#timer = undefined;
    const nowMs = this.#clock.nowMs();
    const due: W[] = [];
    let nextMs = Number.POSITIVE_INFINITY;
    for (const [group, waiters] of this.#groups) {
      for (const waiter of waiters) {
        if (waiter.endMs > nowMs) {
          nextMs = Math.min(nextMs, waiter.endMs);
          continue;
        }
        waiters.delete(waiter);
        this.#bytes -= waiter.bytes;
        due.push(waiter);
      }
      if (waiters.size === 0) this.#groups.delete(group);
    }
    if (nextMs < Number.POSITIVE_INFINITY) this.#wakeAt(nextMs);
    for (const waiter of due) this.#end(waiter);
  }
}
