import type { Entry } from "#raft/core";
import { type Engine, type Fetch, missed, type OverlayBatch, readEach } from "#storage";
import type { Group } from "../group/group.ts";
import type { Scheduler } from "../group/scheduler.ts";
import { withinBytes } from "../log/log-store.ts";

/**
 * Limits the entries that share a fetch. All of them wait for its end. One turn must be able to apply them,
 * because the fetch ends with that turn, and the next would read their rows again.
 */
const fetchMax = { entryBytes: 512 * 1024, scannedRows: 1024 } as const;
/**
 * A turn starts no further entry after its entries and their dry runs have read this much (R115). The rows
 * count too: a slice of a range delete is a tiny entry, and a small row takes far more memory than its bytes.
 */
const turnMax = { readBytes: 32 * 2 ** 20, scannedRows: 4 * fetchMax.scannedRows } as const;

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
      if (isTurnFull(tx)) return { rest: entries.slice(at), isTurnFull: true };
      // Another fetch for the same entry would reach the same limit.
      const mayBlock = rowFetch.isExhausted && entry.index === completed?.first;
      if (!mayBlock && rowFetch.attempt(() => prefetch(group, entry, tx)) === missed) {
        const rest = entries.slice(at);
        const continues = completed !== undefined && entry.index <= completed.last && !rowFetch.isExhausted;
        const next = continues ? completed : this.#begin(group, withinBytes(rest, fetchMax.entryBytes), tx);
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
   * Collects the misses of the first entries, so that they are read in parallel.
   * @returns undefined if the rows have reached memory meanwhile
   */
  #begin(group: Group, entries: readonly Entry[], tx: OverlayBatch): Prefetch | undefined {
    const rowFetch = this.#parts.engine.fetches.begin();
    const first = (entries[0] as Entry).index;
    let last = first;
    const result = rowFetch.attempt(() =>
      readEach(entriesThatShare(entries, rowFetch, tx), (entry) => {
        last = entry.index;
        prefetch(group, entry, tx);
      }),
    );
    return result === missed ? { rowFetch, first, last } : undefined;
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

function isTurnFull({ readBytes, scannedRows }: OverlayBatch): boolean {
  return readBytes >= turnMax.readBytes || scannedRows >= turnMax.scannedRows;
}

/** Yields the first entry, and further ones until their dry runs have filled the turn or the fetch. */
function* entriesThatShare(entries: readonly Entry[], rowFetch: Fetch, tx: OverlayBatch): Generator<Entry> {
  for (const entry of entries) {
    yield entry;
    if (isTurnFull(tx) || rowFetch.missedScanRows >= fetchMax.scannedRows) return;
  }
}

function prefetch({ machine }: Group, entry: Entry, tx: OverlayBatch): void {
  if (entry.kind === "normal" && entry.data.length > 0) machine.prefetch?.(entry, tx);
}
