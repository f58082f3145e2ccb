import {
  compareBytes,
  type KeyspaceDescriptor,
  noBytes,
  type ScannedRow,
  type ScanPage,
  slotAt,
  slotBoundary,
} from "#proto";
import type { KeyRange } from "../routes/route-map.ts";
import type { PageWish } from "../scan/scan-merge.ts";
import { boundaryBehind, inSlot, type Selection } from "./selection.ts";

const pageRows = 1_000;
const pageBytes = 256 * 1024;

/** How far the initial state has been told: all selected keys of earlier ranges, and of this one those before `next`. */
export interface WalkPosition {
  readonly range: number;
  /** Encoded. */
  readonly next: Uint8Array;
}

/** Some of the keys on the way. */
export interface WalkPage {
  /** In the way's order. */
  readonly rows: readonly ScannedRow[];
  /** Where it goes on behind them. */
  readonly behind: WalkPosition;
}

/**
 * The way through all selected keys: range by range, each in the order of encoded keys, so that one of these says how
 * far it has come, whatever becomes of shards.
 */
export class Walk {
  position: WalkPosition;
  readonly #selection: Selection;
  readonly #keyspace: KeyspaceDescriptor;
  /** So many slots are read at once where few of their keys are selected. */
  #slotsAtOnce: number;

  constructor(selection: Selection, keyspace: KeyspaceDescriptor, position?: WalkPosition) {
    this.#selection = selection;
    this.#keyspace = keyspace;
    this.#slotsAtOnce = keyspace.slots;
    this.position = position ?? this.#beginningOf(0);
  }

  get isOver(): boolean {
    return this.position.range >= this.#selection.ranges.length;
  }

  /** Whether `key`, encoded, lies behind: then its changes are to be told. */
  hasPassed(key: Uint8Array): boolean {
    const { range, next } = this.position;
    const own = this.#selection.rangeOf(key);
    return own >= 0 && (own < range || (own === range && compareBytes(key, next) < 0));
  }

  /** What to read next. */
  wish(): PageWish {
    const { range, next } = this.position;
    const { slots } = this.#keyspace;
    const keys = this.#selection.ranges[range] ?? everything;
    const size = { limit: pageRows, maxBytes: pageBytes, strict: false };
    if (!this.#isInAllSlots(range))
      return { ...size, ...from(next, this.#selection.spans[range] ?? everything) };
    const slot = slotAt(next);
    if (next.length > slotBoundary(slot).length || this.#slotsAtOnce === 1)
      return { ...size, ...from(next, inSlot(slot, keys, slots)) };
    const end = boundaryBehind(slot + this.#slotsAtOnce - 1, slots);
    return { ...size, start: slotBoundary(slot), end, keys: { ...keys, slots } };
  }

  /**
   * @param page - the answer to `wish`
   * @returns undefined where it does not hold all of its slots: the next wish is for fewer
   */
  read(wish: PageWish, { rows, rest, upTo }: Pick<ScanPage, "rows" | "rest" | "upTo">): WalkPage | undefined {
    const { slots } = this.#keyspace;
    if (wish.keys === undefined) {
      const end = this.#isInAllSlots(this.position.range)
        ? boundaryBehind(slotAt(wish.start), slots)
        : wish.end;
      return { rows, behind: this.#behind(rest ?? upTo ?? end) };
    }
    if (rest !== undefined) {
      this.#slotsAtOnce = Math.max(1, Math.floor(this.#slotsAtOnce / 4));
      return undefined;
    }
    this.#slotsAtOnce = Math.min(2 * this.#slotsAtOnce, slots);
    const sorted = [...rows].sort((a, b) => compareBytes(a.key, b.key));
    return { rows: sorted, behind: this.#behind(upTo ?? wish.end) };
  }

  /** The range's keys lie between others in each slot. */
  #isInAllSlots(range: number): boolean {
    const [keys = everything, span = everything] = [
      this.#selection.ranges[range],
      this.#selection.spans[range],
    ];
    return this.#keyspace.partition === "hash" && isEverything(span) && !isEverything(keys);
  }

  /** @param end - encoded; empty: there is no more of the range */
  #behind(end: Uint8Array): WalkPosition {
    const { range } = this.position;
    const last = this.#selection.spans[range]?.end ?? noBytes;
    const isThrough = end.length === 0 || (last.length > 0 && compareBytes(end, last) >= 0);
    return isThrough ? this.#beginningOf(range + 1) : { range, next: end };
  }

  #beginningOf(range: number): WalkPosition {
    return { range, next: this.#selection.spans[range]?.start ?? noBytes };
  }
}

const everything: KeyRange = { start: noBytes, end: noBytes };

function isEverything({ start, end }: KeyRange): boolean {
  return start.length === 0 && end.length === 0;
}

function from(next: Uint8Array, { start, end }: KeyRange): KeyRange {
  return { start: compareBytes(next, start) > 0 ? next : start, end };
}
