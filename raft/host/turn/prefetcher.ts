import type { Entry } from "#raft/core";
import { type Engine, type Fetch, missed, type OverlayBatch, readEach } from "#storage";
import type { Group } from "../group/group.ts";
import type { Scheduler } from "../group/scheduler.ts";
import { withinBytes } from "../log/log-store.ts";

/** The entries that share a fetch. All of them wait for its end. */
const entryBytesMax = 512 * 1024;
/** A turn starts no further entry after its entries and their dry runs have read this much (R115). */
const turnReadBytesMax: number = 32 * 2 ** 20;

export interface PrefetcherParts {
  readonly engine: Engine;
  readonly scheduler: Scheduler;
}

/** The rows that were fetched for the entries from `first` to `last`. */
interface Prefetch {
  readonly rowFetch: Fetch;
  readonly first: number;
  readonly last: number;
}

interface Remaining {
  readonly rest: readonly Entry[];
  readonly isTurnFull: boolean;
}

const noneRemaining: Remaining = { rest: [], isTurnFull: false };

/**
 * Postpones the apply of a group until the rows of its next entry are in memory (R101). The group keeps
 * replicating and voting meanwhile. Only the time of an apply depends on this, never its result (R38).
 */
export class Prefetcher {
  readonly #parts: PrefetcherParts;
  /** The fetches that have completed since the last turn. */
  readonly #completed: Map<Group, Prefetch> = new Map();

  constructor(parts: PrefetcherParts) {
    this.#parts = parts;
  }

  /**
   * Passes entries to `apply`, in order, until the turn is full or the rows of one are not in memory.
   * @returns the entries that remain. Unless the turn is full, the group is resumed when their rows have
   * arrived.
   */
  applyInMemory(
    group: Group,
    entries: readonly Entry[],
    tx: OverlayBatch,
    apply: (entry: Entry) => void,
  ): Remaining {
    const completed = this.#completed.get(group);
    const rowFetch = completed?.rowFetch ?? this.#parts.engine.fetches.begin();
    for (const [at, entry] of entries.entries()) {
      if (tx.readBytes >= turnReadBytesMax) return { rest: entries.slice(at), isTurnFull: true };
      // Another fetch for the same entry would reach the same limit.
      const mayBlock = rowFetch.isExhausted && entry.index === completed?.first;
      if (!mayBlock && rowFetch.attempt(() => prefetch(group, entry, tx)) === missed) {
        const rest = entries.slice(at);
        const continues = completed !== undefined && entry.index <= completed.last && !rowFetch.isExhausted;
        const next = continues ? completed : this.#begin(group, withinBytes(rest, entryBytesMax), tx);
        if (next !== undefined) {
          this.#wait(group, next);
          return { rest, isTurnFull: false };
        }
      }
      rowFetch.run(() => apply(entry));
    }
    return noneRemaining;
  }

  /** Frees the rows of this turn, also those of groups that have closed or accepted a snapshot. */
  endTurn(): void {
    if (this.#completed.size === 0) return;
    for (const { rowFetch } of this.#completed.values()) if (!rowFetch.isWaiting) rowFetch.release();
    this.#completed.clear();
  }

  /**
   * Collects the misses of all entries, so that they are read in parallel.
   * @returns undefined if the rows have reached memory meanwhile
   */
  #begin(group: Group, entries: readonly Entry[], tx: OverlayBatch): Prefetch | undefined {
    const rowFetch = this.#parts.engine.fetches.begin();
    const result = rowFetch.attempt(() =>
      readEach(entries, (entry) => {
        if (entry === entries[0] || tx.readBytes < turnReadBytesMax) prefetch(group, entry, tx);
      }),
    );
    const first = (entries[0] as Entry).index;
    return result === missed ? { rowFetch, first, last: first + entries.length - 1 } : undefined;
  }

  #wait(group: Group, prefetch: Prefetch): void {
    const { scheduler } = this.#parts;
    prefetch.rowFetch.wait(`apply ${group.group}`, () => {
      this.#completed.set(group, prefetch);
      group.backlog.resume();
      scheduler.enqueue(group);
      scheduler.schedule();
    });
  }
}

function prefetch({ machine }: Group, entry: Entry, tx: OverlayBatch): void {
  if (entry.kind === "normal" && entry.data.length > 0) machine.prefetch?.(entry, tx);
}
