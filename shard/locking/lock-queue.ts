import type { Engine } from "#storage";
import type { ShardStateMachine } from "../apply/state-machine.ts";
import { type Access, isOutdated } from "../transactions/access.ts";
import { type Holder, LockTable } from "../transactions/lock-table.ts";

/** A command that needs keys of the shard. */
export interface Contender extends Access, Holder {
  /** A prepare keeps its locks. Every other command needs its keys only while it is applied. */
  readonly isPrepare: boolean;
  /** Whether the command's transaction may hold locks in other shards, so that a wait could deadlock. */
  readonly holdsLocks: boolean;
}

/**
 * The queue's decision on a command:
 * - `run`: no lock conflicts with it.
 * - `fail`: its conditions certainly fail, so it takes no lock and need not wait.
 * - `die`: waiting could deadlock.
 */
export type Ruling = "run" | "fail" | "wait" | "die";

/**
 * The order in which the leader of one shard lets contending commands into the log: wait-die. It affects only
 * liveness, because apply enforces the locks (R44).
 *
 * A command whose transaction holds locks waits only for younger holders, so no cycle can form, and the
 * oldest transaction never dies. A prepare does not overtake an older waiter, so shared locks cannot starve a
 * write, nor a stream of transactions a scan.
 */
export class LockQueue<Waiter extends Contender> {
  readonly machine: ShardStateMachine;
  readonly waiting: LockTable<Waiter> = new LockTable();
  /** Prepares that are proposed but not applied. A command proposed after them would meet their locks. */
  readonly proposed: LockTable<Contender> = new LockTable();
  /** The ranges of scans that wait for an instant without exclusive locks (R68). */
  readonly reserved: LockTable<Holder> = new LockTable();
  /** Splits, freezes and snapshots that need a shard without parts (R53, R54). Each blocks prepares. */
  readonly drains: Set<() => void> = new Set();
  /** Called for each prepare that meets no lock, and that a snapshot keeps out. */
  readonly onKeptOut: Set<() => void> = new Set();
  readonly #rows: Pick<Engine, "get" | "fetches">;

  constructor(machine: ShardStateMachine, rows: Pick<Engine, "get" | "fetches">) {
    this.machine = machine;
    this.#rows = rows;
  }

  get isIdle(): boolean {
    return this.waiting.size + this.proposed.size + this.reserved.size + this.drains.size === 0;
  }

  get isDrained(): boolean {
    return this.proposed.size === 0 && this.machine.transactions.locks.size === 0;
  }

  /** The waiters in serving order. Commands that keep no lock delay no other, and go first. */
  inOrder(): Waiter[] {
    return [...this.waiting.holders].sort(
      (a, b) => Number(a.isPrepare) - Number(b.isPrepare) || compareAge(a, b),
    );
  }

  rule(contender: Contender): Ruling {
    const { txnId, isPrepare, holdsLocks } = contender;
    const isOther = (holder: Holder): boolean => txnId === "" || holder.txnId !== txnId;
    const isOlder = (holder: Holder): boolean => isOther(holder) && compareAge(holder, contender) < 0;
    const isLocked = this.#isLocked(contender, isOther);
    if (!isLocked && !isPrepare) return "run";
    // Failing early only saves a wait, so it is not worth a fetch.
    if (this.#rows.fetches.begin().attempt(() => isOutdated(contender, this.#rows, this.machine)) === true)
      return "fail";
    if (isLocked) return holdsLocks && this.#isLocked(contender, isOlder) ? "die" : "wait";
    for (const notify of this.onKeptOut) notify();
    const isNext =
      this.drains.size === 0 &&
      this.waiting.conflict(contender.footprint, 0, isOlder) === undefined &&
      this.reserved.conflict(contender.footprint, 0, isOlder) === undefined;
    if (isNext) return "run";
    return holdsLocks ? "die" : "wait";
  }

  #isLocked({ footprint }: Contender, counts: (holder: Holder) => boolean): boolean {
    const { transactions, watermarkMs } = this.machine;
    const holder =
      transactions.locks.conflict(footprint, watermarkMs, counts) ??
      this.proposed.conflict(footprint, 0, counts);
    return holder !== undefined;
  }
}

/** Negative if `a` is older. */
function compareAge(a: Holder, b: Holder): number {
  return a.priority - b.priority || Number(a.txnId > b.txnId) - Number(a.txnId < b.txnId);
}
