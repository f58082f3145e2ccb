import type { ReadRejection } from "#proto";
import { type Cancel, type Clock, invariant } from "#runtime";
import type { ShardStateMachine } from "../apply/state-machine.ts";
import type { Footprint } from "../transactions/footprint.ts";
import { delaysExpiry } from "../transactions/lock-table.ts";
import type { Part } from "../transactions/transaction-state.ts";
import { holderOf, type LockTiming, stalledMs } from "./holder.ts";
import type { LockStats } from "./stats.ts";
import { reserveMsMax, type WriteWaits } from "./write-waits.ts";

/** Limit of the reads that wait for locks on the node. */
const waitersMax = 16_384;
/** A wait ends this long before the caller's deadline, so that the caller learns the cause. */
const rejectionMarginMs = 100;
/** The wait of a read that has a place in its router's queue. Most locks last a few milliseconds. */
const reportAfterMs = 100;

/** What a read remembers between its waits. */
export interface LockWait {
  /** The shard's clock when the read met its first lock. Later parts have a higher one. */
  readonly sinceMicros: number;
  /** The deadline of the read's waits, on the monotonic clock. */
  readonly untilMs: number;
}

/** A read that has met an exclusive lock. */
export interface BlockedRead {
  readonly machine: ShardStateMachine;
  /** The keys that the read would return. */
  readonly footprint: Footprint;
  /**
   * The range to reserve on the leader, if the read must also wait for parts that are prepared later (R68).
   */
  readonly reserves: Footprint | undefined;
  readonly timeoutMs: number;
  /** The router wants to know of a long wait, and then sends the read again (R111). */
  readonly reportsLock?: boolean | undefined;
  readonly earlier: LockWait | undefined;
  /**
   * The shard's clock at the read's first check; by default, its present clock. Parts that were prepared
   * after that time do not block the read.
   */
  readonly checkedMicros?: number | undefined;
  /** Called after the wait. The caller checks the read again, and then calls `release`. */
  resume(wait: LockWait, release: Cancel): void;
  reject(result: ReadRejection): void;
}

interface Waiter {
  /** Ends the wait if no part blocks the read any more. */
  check(): void;
  close(): void;
}

/**
 * Returns a part that a read must wait for (R45). A part that was prepared after the read's first check is
 * decided after the read began, so the read may precede it; this keeps a stream of transactions from starving
 * reads.
 * @param checkedMicros - the shard's clock at the read's first check; undefined to count every part
 */
export function blockerOfRead(
  { transactions, watermarkMs }: ShardStateMachine,
  footprint: Footprint,
  checkedMicros: number = Number.POSITIVE_INFINITY,
): Part | undefined {
  const counts = (part: Part): boolean =>
    part.sinceMicros <= checkedMicros || delaysExpiry(part, watermarkMs);
  return transactions.locks.conflict(footprint, watermarkMs, counts);
}

/** The reads that wait for parts to finish, on leaders and followers. */
export class ReadWaits {
  readonly #timing: LockTiming;
  readonly #clock: Clock;
  readonly #stats: LockStats;
  readonly #writes: WriteWaits;
  readonly #isOpen: (machine: ShardStateMachine) => boolean;
  readonly #waiters = new Map<ShardStateMachine, Set<Waiter>>();
  readonly #changed = new Set<ShardStateMachine>();
  #count = 0;

  constructor(
    timing: LockTiming,
    stats: LockStats,
    writes: WriteWaits,
    isOpen: (machine: ShardStateMachine) => boolean,
  ) {
    this.#timing = timing;
    this.#clock = timing.clock;
    this.#stats = stats;
    this.#writes = writes;
    this.#isOpen = isOpen;
  }

  /**
   * Waits until no part blocks the read. A stalled part may last as long as an outage, so its readers are
   * rejected, and wait in their routers (R111).
   * @param first - a part that blocks the read now
   */
  wait(read: BlockedRead, first: Part): void {
    const holder = holderOf(first, this.#timing);
    if (holder.isStalled) return read.reject({ kind: "timeout", holder });
    if (this.#count >= waitersMax)
      return read.reject({
        kind: "too_busy",
        rejectedBy: "lock_waits",
        detail: "too many reads are waiting for locks",
      });
    const { machine, footprint, reserves } = read;
    const wait = read.earlier ?? this.#begin(read);
    const release = reserves === undefined ? ignore : this.#writes.reserve(machine, reserves);
    let part = first;
    const reject = (result: ReadRejection): void => {
      leave();
      release();
      read.reject(result);
    };
    const resume = (next: LockWait): void => {
      leave();
      read.resume(next, release);
    };
    const check = (): void => {
      const next = machine.transactions.locks.holders.has(part)
        ? part
        : blockerOfRead(machine, footprint, reserves === undefined ? wait.sinceMicros : undefined);
      if (next === undefined || (reserves !== undefined && !machine.leadership.isLeader)) resume(wait);
      else part = next;
    };
    const leftMs = Math.max(0, wait.untilMs - this.#clock.nowMs());
    const periodMs = reserves === undefined ? stalledMs : reserveMsMax;
    const waiter = { check, close: () => reject({ kind: "no_replica" }) };
    const leave = this.#enter(machine, waiter, Math.min(leftMs, periodMs), () => {
      if (leftMs <= periodMs) reject({ kind: "timeout", holder: holderOf(part, this.#timing) });
      else if (reserves === undefined) resume(wait);
      // After its reservation has lapsed, the read waits for the present parts without one.
      else resume({ ...wait, sinceMicros: machine.clockMicros });
    });
  }

  #begin({ machine, timeoutMs, reportsLock, checkedMicros = machine.clockMicros }: BlockedRead): LockWait {
    const leftMs = timeoutMs - Math.min(rejectionMarginMs, timeoutMs / 4);
    const untilMs = this.#clock.nowMs() + (reportsLock === true ? Math.min(leftMs, reportAfterMs) : leftMs);
    return { sinceMicros: checkedMicros, untilMs };
  }

  /** @returns a function that removes the waiter and its timer */
  #enter(machine: ShardStateMachine, waiter: Waiter, timeoutMs: number, onTimeout: () => void): Cancel {
    const waiters = this.#waiters.get(machine) ?? new Set();
    const sinceMs = this.#clock.nowMs();
    const cancel = this.#clock.after(timeoutMs, onTimeout);
    this.#waiters.set(machine, waiters.add(waiter));
    this.#count += 1;
    this.#stats.waits += 1;
    return () => {
      cancel();
      invariant(waiters.delete(waiter), "a read leaves its wait once");
      if (waiters.size === 0) this.#waiters.delete(machine);
      this.#count -= 1;
      this.#stats.waitedMs += this.#clock.nowMs() - sinceMs;
    };
  }

  /** Reconsiders the shard's waiters after this turn, when the engine has its rows. */
  changed(machine: ShardStateMachine): void {
    if (!this.#waiters.has(machine)) return;
    if (this.#changed.size === 0) this.#clock.soon(() => this.#serveChanged());
    this.#changed.add(machine);
  }

  #serveChanged(): void {
    const machines = [...this.#changed];
    this.#changed.clear();
    for (const machine of machines) {
      const isOpen = this.#isOpen(machine);
      for (const waiter of [...(this.#waiters.get(machine) ?? [])]) {
        if (isOpen) waiter.check();
        else waiter.close();
      }
    }
  }
}

function ignore(): void {}
