import { pushed } from "#runtime";
import type { ProposeOutcome } from "../types.ts";

export type ProposeDone = (outcome: ProposeOutcome) => void;

/** The callbacks waiting for one entry: one per command, or one for a configuration change. */
export interface EntryWaiter {
  readonly index: number;
  readonly term: number;
  readonly done: readonly ProposeDone[];
}

/** The waiters that an applied entry resolves. */
export interface Settled {
  /** The waiter whose entry was applied. */
  readonly applied: EntryWaiter | undefined;
  /** Waiters whose entries can no longer commit. */
  readonly dropped: readonly EntryWaiter[];
}

const none: readonly EntryWaiter[] = [];

/**
 * Entries that this replica appended as leader and whose outcome is undecided. In a later term, the same
 * replica may append at the same index while the older entry survives on another node and can still commit.
 * An index can therefore have several waiters, and only an applied entry decides between them.
 */
export class Waiters {
  /**
   * Sorted by index. Not a Map, which would reallocate its table each time it is emptied, after nearly every
   * entry.
   */
  #waiting: EntryWaiter[] = [];
  /** A lower bound on the terms of all waiters. */
  #oldestTerm = Number.POSITIVE_INFINITY;

  get size(): number {
    return this.#waiting.length;
  }

  add(waiter: EntryWaiter): void {
    const isInOrder = waiter.index >= (this.#waiting.at(-1)?.index ?? 0);
    this.#waiting = pushed(this.#waiting, waiter);
    if (!isInOrder) this.#waiting.sort((a, b) => a.index - b.index);
    this.#oldestTerm = Math.min(this.#oldestTerm, waiter.term);
  }

  /**
   * Called for every applied entry. Terms never decrease along a log, so no entry of an older term can commit
   * after this one. Waiters of older terms are dropped at once, instead of when the log reaches their index
   * again.
   */
  settle(index: number, term: number): Settled {
    let dropped = this.#oldestTerm < term ? this.#takeOlderThan(term) : none;
    let applied: EntryWaiter | undefined;
    for (let next = this.#waiting[0]; next?.index === index; next = this.#waiting[0]) {
      this.#waiting.shift();
      if (next.term === term) applied = next;
      else dropped = [...dropped, next];
    }
    return { applied, dropped };
  }

  /** Called after a snapshot at `index` is installed. The outcome of entries that it covers is unknown. */
  settleBySnapshot(
    index: number,
    term: number,
  ): { readonly unknown: EntryWaiter[]; readonly dropped: EntryWaiter[] } {
    return { unknown: this.#take((waiter) => waiter.index <= index), dropped: this.#takeOlderThan(term) };
  }

  takeAll(): EntryWaiter[] {
    return this.#take(() => true);
  }

  #takeOlderThan(term: number): EntryWaiter[] {
    this.#oldestTerm = term;
    return this.#take((waiter) => waiter.term < term);
  }

  #take(isTaken: (waiter: EntryWaiter) => boolean): EntryWaiter[] {
    const taken = this.#waiting.filter(isTaken);
    this.#waiting = this.#waiting.filter((waiter) => !isTaken(waiter));
    return taken;
  }
}
