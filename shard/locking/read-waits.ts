import type { Clock } from "#runtime";
import type { ShardStateMachine } from "../apply/state-machine.ts";
import type { Footprint } from "../transactions/footprint.ts";
import { delaysExpiry } from "../transactions/lock-table.ts";
import type { Part } from "../transactions/transaction-state.ts";
import type { LockStats } from "./stats.ts";

/** Limit of the reads that wait for locks on the node. */
const waitersMax = 16_384;

/** `released`: the read must be checked again. */
export type ReadWaitEnd = "released" | "timeout" | "too_busy" | "closed";

interface Waiter {
  readonly part: Part;
  end(how: ReadWaitEnd): void;
}

/**
 * Returns a part that a read must wait for (R45). A part that was prepared after the read's first check is decided after
 * the read began, so the read may precede it; this keeps a stream of transactions from starving reads.
 * @param checkedMicros - the shard's clock at the read's first check
 */
export function blockerOfRead(
  { transactions, watermarkMs }: ShardStateMachine,
  footprint: Footprint,
  checkedMicros: number,
): Part | undefined {
  const counts = (part: Part): boolean =>
    part.sinceMicros <= checkedMicros || delaysExpiry(part, watermarkMs);
  return transactions.locks.conflict(footprint, watermarkMs, counts);
}

/** The reads that wait for a part to finish, on leaders and followers. */
export class ReadWaits {
  readonly #clock: Clock;
  readonly #stats: LockStats;
  readonly #isOpen: (machine: ShardStateMachine) => boolean;
  readonly #waiters = new Map<ShardStateMachine, Set<Waiter>>();
  readonly #changed = new Set<ShardStateMachine>();
  #count = 0;

  constructor(clock: Clock, stats: LockStats, isOpen: (machine: ShardStateMachine) => boolean) {
    this.#clock = clock;
    this.#stats = stats;
    this.#isOpen = isOpen;
  }

  /** `done` also receives the time that the read has waited. */
  wait(
    machine: ShardStateMachine,
    part: Part,
    timeoutMs: number,
    done: (how: ReadWaitEnd, waitedMs: number) => void,
  ): void {
    if (this.#count >= waitersMax) return done("too_busy", 0);
    const waiters = this.#waiters.get(machine) ?? new Set();
    const sinceMs = this.#clock.nowMs();
    const end = (how: ReadWaitEnd): void => {
      const waitedMs = this.#clock.nowMs() - sinceMs;
      cancel();
      waiters.delete(waiter);
      if (waiters.size === 0) this.#waiters.delete(machine);
      this.#count -= 1;
      this.#stats.waitedMs += waitedMs;
      done(how, waitedMs);
    };
    const waiter = { part, end };
    const cancel = this.#clock.after(Math.max(0, timeoutMs), () => end("timeout"));
    this.#waiters.set(machine, waiters.add(waiter));
    this.#count += 1;
    this.#stats.waits += 1;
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
        if (!isOpen) waiter.end("closed");
        else if (!machine.transactions.locks.holders.has(waiter.part)) waiter.end("released");
      }
    }
  }
}
