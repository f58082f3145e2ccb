import type { Change, CommitId } from "#proto";
import { compareCommits } from "./position.ts";

/** The memory of a held change, without its key and value. */
const changeBytes = 300;

export interface HeldTransaction extends CommitId {
  readonly changes: Change[];
  bytes: number;
}

/** The changes that an ordered watch has received but not delivered, by transaction, in commit order. */
export class HeldTransactions {
  /** The held transactions in order. Those before index `#first` have been taken. */
  #sorted: (HeldTransaction | undefined)[] = [];
  #first = 0;
  #bytes = 0;

  get bytes(): number {
    return this.#bytes;
  }

  get earliest(): HeldTransaction | undefined {
    return this.#sorted[this.#first];
  }

  get latest(): HeldTransaction | undefined {
    return this.#sorted.at(-1);
  }

  /** Copies the key and the value, which would otherwise retain a whole response. */
  add(commit: CommitId, change: Change): void {
    const at = this.#indexOf(commit);
    let held = this.#sorted[at];
    if (held === undefined || compareCommits(held, commit) !== 0) {
      held = { timeMicros: commit.timeMicros, id: commit.id, changes: [], bytes: 0 };
      this.#sorted.splice(at, 0, held);
    }
    const { key, value } = change;
    held.changes.push({ ...change, key: Buffer.from(key), ...(value && { value: Buffer.from(value) }) });
    const bytes = changeBytes + key.length + (value?.length ?? 0);
    held.bytes += bytes;
    this.#bytes += bytes;
  }

  /** Removes the earliest transaction. */
  shift(): void {
    this.#bytes -= this.earliest?.bytes ?? 0;
    this.#sorted[this.#first++] = undefined;
    if (2 * this.#first < this.#sorted.length) return;
    this.#sorted = this.#sorted.slice(this.#first);
    this.#first = 0;
  }

  /**
   * Drops the latest transactions until at most `bytesMax` are held, but never the earliest.
   * @returns whether any was dropped
   */
  shrinkTo(bytesMax: number): boolean {
    const before = this.#bytes;
    while (this.#bytes > bytesMax && this.#sorted.length > this.#first + 1)
      this.#bytes -= this.#sorted.pop()?.bytes ?? 0;
    return this.#bytes < before;
  }

  /** The index of the first transaction that does not precede `commit`. */
  #indexOf(commit: CommitId): number {
    let low = this.#first;
    let high = this.#sorted.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (compareCommits(this.#sorted[middle] ?? commit, commit) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
