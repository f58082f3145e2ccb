import type { GroupId } from "#proto";
import type { Cancel, Clock } from "#runtime";

/** What waits for a shard to change. */
export interface Waiter {
  readonly group: GroupId;
  /** Monotonic ms: it is answered then, whatever has happened. */
  readonly endMs: number;
  /** Kept in memory for it. */
  readonly bytes: number;
}

/** Ends are looked for so often at most, so that those close together share a look. */
const leastRestMs = 20;

/** Questions that nothing can be said to yet, by shard. One timer serves them all. */
export class Waiting<W extends Waiter> {
  readonly #clock: Clock;
  readonly #end: (waiter: W) => void;
  readonly #groups: Map<GroupId, Set<W>> = new Map();
  #bytes = 0;
  #timer: { readonly atMs: number; readonly cancel: Cancel } | undefined;

  /** @param end - its time is over; it waits no more */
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

  /** All that wait for a shard; they wait no more. */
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
