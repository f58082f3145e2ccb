import { DamageError, segmentName } from "../archive/objects.ts";
import { type Backlog, readSegment, type Tail, type TransactionPart } from "../archive/segments.ts";
import type { Store } from "../base/store.ts";
import { bufferedSizeMax, sizeOf, smallFeedSize } from "./feed-buffer.ts";

/** The segments that one round reads back, so that the next segment is not delayed for long. */
const readsPerRoundMax = 64;

/** The backlog of one span, and the position up to which it has been read back. */
interface Cursor {
  untilMicros: number;
  /** The end of the backlog, as the last segment has recorded it. */
  storedMicros: number;
  /** The transactions for the next segment. */
  unstored: readonly TransactionPart[];
  /** Every transaction up to this time is in `loaded`, or taken. */
  loadedMicros: number;
  readonly loaded: (TransactionPart & { readonly segment: number })[];
  /** The size of `loaded`, in characters. */
  size: number;
  nextSegment: number;
  /** The end of the backlog in the segment before `nextSegment`; undefined before the first read. */
  readMicros?: number;
}

/**
 * The transactions that keyspaces have archived beyond the end of the archive, while another keyspace is
 * behind (R80). Only the segments hold them. After that keyspace has returned, they are read back in bounded
 * steps and appended in order with its own, so the log of all keyspaces still has whole transactions.
 */
export class Backlogs {
  readonly #cursors = new Map<number, Cursor>();

  constructor(tail: Tail | undefined) {
    for (const { span, untilMicros, firstSegment } of tail?.head.backlogs ?? [])
      this.#cursors.set(span, cursorAt(firstSegment, tail?.head.untilMicros ?? 0, untilMicros));
  }

  get spans(): readonly number[] {
    return [...this.#cursors.keys()];
  }

  /** The latest time of any backlog; 0 without one. */
  get endMicros(): number {
    return Math.max(0, ...this.spans.map((span) => this.endOf(span)));
  }

  /** @returns 0 if the span has no backlog */
  endOf(span: number): number {
    return this.#cursors.get(span)?.untilMicros ?? 0;
  }

  /** The time up to which `take` returns every transaction of the backlogs. */
  get loadedMicros(): number {
    return Math.min(...this.#unloaded.map(({ loadedMicros }) => loadedMicros));
  }

  /** The earliest segment that any backlog needs. */
  get firstSegment(): number {
    return Math.min(...[...this.#cursors.values()].map(firstSegmentOf));
  }

  /** What the next segment records; undefined without a backlog. */
  get records(): readonly Backlog[] | undefined {
    if (this.#cursors.size === 0) return undefined;
    return [...this.#cursors].map(([span, cursor]) => ({
      span,
      firstSegment: firstSegmentOf(cursor),
      afterMicros: cursor.storedMicros,
      untilMicros: cursor.untilMicros,
      transactions: cursor.unstored.map(({ timeMicros, id, changes }) => ({ timeMicros, id, changes })),
    }));
  }

  /** Notes that `records` were stored in a segment. */
  markStored(): void {
    for (const cursor of this.#cursors.values()) {
      cursor.storedMicros = cursor.untilMicros;
      cursor.unstored = [];
    }
  }

  /**
   * Extends the backlog of a span, or starts one. If there are transactions, the caller must append a segment
   * before any other change.
   * @param segment - the number of the next segment
   */
  add(
    span: number,
    {
      segment,
      afterMicros,
      untilMicros,
    }: Readonly<Record<"segment" | "afterMicros" | "untilMicros", number>>,
    transactions: readonly TransactionPart[],
  ): void {
    const cursor = this.#cursors.get(span) ?? cursorAt(segment, afterMicros, afterMicros);
    this.#cursors.set(span, { ...cursor, untilMicros, unstored: transactions });
  }

  /** Removes the transactions up to a time that is at most `loadedMicros`, one span after another. */
  take(untilMicros: number): readonly TransactionPart[] {
    return [...this.#cursors].flatMap(([span, cursor]) => {
      const count = cursor.loaded.findLastIndex(({ timeMicros }) => timeMicros <= untilMicros) + 1;
      const taken = cursor.loaded.splice(0, count);
      cursor.size -= sizeOf(taken);
      if (cursor.untilMicros <= untilMicros) this.#cursors.delete(span);
      return taken;
    });
  }

  clear(): void {
    this.#cursors.clear();
  }

  /**
   * Reads segments back, so that `loadedMicros` moves from the end of the archive towards `wantedMicros`.
   * @throws DamageError, StoreError
   */
  async load(store: Store, { head: last }: Tail, takenMicros: number, wantedMicros: number): Promise<void> {
    for (let reads = 0; reads < readsPerRoundMax; reads++) {
      // A cursor that has read the last segment is complete: the rest of its backlog has no transactions.
      for (const cursor of this.#unloaded)
        if (cursor.nextSegment > last.segment) cursor.loadedMicros = cursor.untilMicros;
      const [lowest] = this.#unloaded.toSorted((a, b) => a.loadedMicros - b.loadedMicros);
      if (lowest === undefined || lowest.loadedMicros >= wantedMicros) return;
      const isFull = [...this.#cursors.values()].reduce((sum, { size }) => sum + size, 0) >= bufferedSizeMax;
      if (isFull && lowest.loadedMicros > takenMicros) return;
      const segment = lowest.nextSegment;
      const { head } = await readSegment(store, last.archive, segment);
      for (const [span, cursor] of this.#cursors) {
        const hasRoom = cursor === lowest || !isFull || cursor.size < smallFeedSize;
        if (cursor.nextSegment !== segment || !hasRoom) continue;
        const backlog = head.backlogs?.find((one) => one.span === span);
        if (backlog === undefined || backlog.afterMicros > (cursor.readMicros ?? backlog.afterMicros))
          throw new DamageError(store, segmentName(segment), "does not continue the previous segment");
        advance(cursor, backlog);
      }
    }
  }

  get #unloaded(): readonly Cursor[] {
    return [...this.#cursors.values()].filter(({ loadedMicros, untilMicros }) => loadedMicros < untilMicros);
  }
}

function cursorAt(nextSegment: number, loadedMicros: number, untilMicros: number): Cursor {
  return {
    untilMicros,
    storedMicros: untilMicros,
    unstored: [],
    loadedMicros,
    loaded: [],
    size: 0,
    nextSegment,
  };
}

function firstSegmentOf({ loaded, nextSegment }: Cursor): number {
  return loaded[0]?.segment ?? nextSegment;
}

/** Loads the transactions of the cursor's next segment, and moves the cursor past it. */
function advance(cursor: Cursor, { transactions, untilMicros }: Backlog): void {
  const later = transactions.filter(({ timeMicros }) => timeMicros > cursor.loadedMicros);
  for (const transaction of later) cursor.loaded.push({ ...transaction, segment: cursor.nextSegment });
  cursor.size += sizeOf(later);
  cursor.loadedMicros = Math.max(cursor.loadedMicros, untilMicros);
  cursor.readMicros = untilMicros;
  cursor.nextSegment += 1;
}
