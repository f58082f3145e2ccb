import {
  compareBytes,
  isBefore,
  type KeyRange,
  type KeyspaceDescriptor,
  noBytes,
  type ScannedRow,
  type ScanPage,
  slotAt,
  slotBoundary,
} from "#proto";
import { invariant } from "#runtime";
import { boundaryAfter, laterKey } from "../../core/routes/key-ranges.ts";
import type { PageParams } from "../scan/scan-merge.ts";
import { inSlot, type Selection } from "./selection.ts";

const pageRows = 1_000;
const pageBytes = 256 * 1024;

/** Progress through the initial state: earlier ranges, and this one before `next`, are delivered. */
export interface KeyPosition {
  readonly range: number;
  /** Encoded. */
  readonly next: Uint8Array;
}

export interface KeyPage {
  /** The rows, in iteration order. */
  readonly rows: readonly ScannedRow[];
  /** The position after these rows. */
  readonly after: KeyPosition;
}

/**
 * Iterates over the selected keys range by range, each in encoded-key order. A single key therefore records
 * the progress, however shards split or merge.
 */
export class KeyIterator {
  position: KeyPosition;
  readonly #selection: Selection;
  readonly #keyspace: KeyspaceDescriptor;
  /** How many slots one request reads when few of their keys are selected. Adapts to the page size. */
  #slotsAtOnce: number;

  constructor(selection: Selection, keyspace: KeyspaceDescriptor, position?: KeyPosition) {
    this.#selection = selection;
    this.#keyspace = keyspace;
    this.#slotsAtOnce = keyspace.slots;
    this.position = position ?? this.#startOf(0);
  }

  get isExhausted(): boolean {
    return this.#unread.range >= this.#selection.ranges.length;
  }

  /** Where reading continues. After the last possible key of a range, that is the start of the next range. */
  get #unread(): KeyPosition {
    const { range, next } = this.position;
    const end = this.#selection.spans[range]?.end ?? noBytes;
    return isBefore(next, end) ? this.position : this.#startOf(range + 1);
  }

  /** Whether the iterator has passed an encoded key. Only changes to such keys are delivered. */
  hasPassed(key: Uint8Array): boolean {
    const { range, next } = this.position;
    const own = this.#selection.rangeOf(key);
    return own >= 0 && (own < range || (own === range && compareBytes(key, next) < 0));
  }

  /** Moves past a finished range, and returns the next page request. */
  params(): PageParams {
    this.position = this.#unread;
    return this.#paramsAt(this.position.next);
  }

  /** The request of a later page of the present range; undefined if the range ends before the encoded key. */
  paramsFrom(start: Uint8Array): PageParams | undefined {
    const { end } = this.#current().span;
    return isBefore(start, end) ? this.#paramsAt(start) : undefined;
  }

  #paramsAt(next: Uint8Array): PageParams {
    const { slots } = this.#keyspace;
    const { keys, span, isInAllSlots } = this.#current();
    const size = { limit: pageRows, maxBytes: pageBytes, strict: false };
    if (!isInAllSlots) return { ...size, ...from(next, span) };
    const slot = slotAt(next);
    if (next.length > slotBoundary(slot).length || this.#slotsAtOnce === 1)
      return { ...size, ...from(next, inSlot(slot, keys, slots)) };
    const end = boundaryAfter(slot + this.#slotsAtOnce - 1, slots);
    return { ...size, start: slotBoundary(slot), end, keys: { ...keys, slots } };
  }

  /**
   * @param page - the response to `params`
   * @returns undefined if the page does not cover all requested slots; the next request then covers fewer
   */
  read(
    params: PageParams,
    { rows, rest, upTo }: Pick<ScanPage, "rows" | "rest" | "upTo">,
  ): KeyPage | undefined {
    const { slots } = this.#keyspace;
    if (params.keys === undefined) {
      const end = this.#current().isInAllSlots ? boundaryAfter(slotAt(params.start), slots) : params.end;
      return { rows, after: this.#positionAfter(rest ?? upTo ?? end) };
    }
    if (rest !== undefined) {
      this.#slotsAtOnce = Math.max(1, Math.floor(this.#slotsAtOnce / 4));
      return undefined;
    }
    this.#slotsAtOnce = Math.min(2 * this.#slotsAtOnce, slots);
    const sorted = [...rows].sort((a, b) => compareBytes(a.key, b.key));
    return { rows: sorted, after: this.#positionAfter(upTo ?? params.end) };
  }

  /** The range being read. `isInAllSlots`: its keys are interleaved with unselected keys in every slot. */
  #current(): { readonly keys: KeyRange; readonly span: KeyRange; readonly isInAllSlots: boolean } {
    const { range } = this.position;
    const keys = this.#selection.ranges[range];
    const span = this.#selection.spans[range];
    invariant(keys !== undefined && span !== undefined, "an exhausted iterator reads no page");
    const isInAllSlots = this.#keyspace.partition === "hash" && isEverything(span) && !isEverything(keys);
    return { keys, span, isInAllSlots };
  }

  /** @param end - encoded; empty if the range is exhausted */
  #positionAfter(end: Uint8Array): KeyPosition {
    const { range } = this.position;
    const last = this.#current().span.end;
    const isDone = end.length === 0 || !isBefore(end, last);
    return isDone ? this.#startOf(range + 1) : { range, next: end };
  }

  #startOf(range: number): KeyPosition {
    return { range, next: this.#selection.spans[range]?.start ?? noBytes };
  }
}

function isEverything({ start, end }: KeyRange): boolean {
  return start.length === 0 && end.length === 0;
}

function from(next: Uint8Array, { start, end }: KeyRange): KeyRange {
  return { start: laterKey(next, start), end };
}
