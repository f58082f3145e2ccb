import { pushed } from "#runtime";
import type { ProposeOutcome } from "../types.ts";

export type ProposeDone = (outcome: ProposeOutcome) => void;

/** Who waits for one entry: a callback per command, or one for a configuration change. */
export interface EntryWaiter {
  readonly index: number;
  readonly term: number;
  readonly done: readonly ProposeDone[];
}

/** What has become of waiters by an entry's being applied. */
export interface Settled {
  /** The entry applied is theirs. */
  readonly applied: EntryWaiter | undefined;
  /** Theirs can never be committed now. */
  readonly dropped: readonly EntryWaiter[];
}

const none: readonly EntryWaiter[] = [];

/**
 * Entries this replica appended as leader whose fate is open. A later leadership of the same replica may
 * append at the same index again while the older entry still lives on another node and may yet win, so an
 * index can have several waiters, and only an applied entry decides.
 */
export class Waiters {
  /** By ascending index. No Map: one that is emptied with every entry makes its table anew each time. */
  #waiting: EntryWaiter[] = [];
  /** At most the lowest term among those that wait. */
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
   * The entry of `term` at `index` is applied here; called for every entry. Terms never fall along a log, so
   * behind a committed entry of `term` none of an older term can come: those who wait for one, at this index
   * or a later, need not wait until the log has grown that far again.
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

  /** A snapshot stands for all up to `index`: what was applied on the way cannot be told here any more. */
  jump(index: number, term: number): { readonly unknown: EntryWaiter[]; readonly dropped: EntryWaiter[] } {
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
