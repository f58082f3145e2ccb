import { createHash } from "node:crypto";
import {
  compareBytes,
  concatBytes,
  decodeKey,
  encode,
  encodeKey,
  equalBytes,
  inRange,
  type KeyspaceDescriptor,
  keyBehind,
  noBytes,
  rangesOverlap,
  sharedSlot,
  slotAt,
  slotBoundary,
} from "#proto";
import type { KeyRange } from "../routes/route-map.ts";

/** Bytes of a selection's mark. */
export const markBytes = 8;

/** What a watch is of: which keys, and between which encoded ones they lie. */
export class Selection {
  /** Tells selections apart: tokens carry it, so that none goes on with another one's. */
  readonly mark: Uint8Array;
  /** Of the users' keys, in their order; no two of them meet. */
  readonly ranges: readonly KeyRange[];
  /** Of each range: the least one of encoded keys that holds it. */
  readonly spans: readonly KeyRange[];
  readonly #partition: KeyspaceDescriptor["partition"];

  /** @param ranges - of keys as the user has them; one at least */
  constructor(keyspace: KeyspaceDescriptor, ranges: readonly KeyRange[]) {
    this.#partition = keyspace.partition;
    this.ranges = joined(ranges);
    this.spans = this.ranges.map((range) => spanOf(range, keyspace));
    this.mark = markOf(keyspace.id, this.ranges);
  }

  /** In which of its ranges `key` lies, which is encoded; -1: in none. */
  rangeOf(key: Uint8Array): number {
    const own = decodeKey(key, this.#partition);
    return this.ranges.findIndex(({ start, end }) => inRange(own, start, end));
  }

  /** The least part of `range` with all of its selected keys; undefined where it has none. */
  within(range: KeyRange): KeyRange | undefined {
    const parts = this.spans.flatMap((span) => commonRange(range, span) ?? []);
    return parts.length === 0 ? undefined : parts.reduce(hullOf);
  }
}

/** The least range that holds both. */
export function hullOf(a: KeyRange, b: KeyRange): KeyRange {
  return {
    start: compareBytes(a.start, b.start) < 0 ? a.start : b.start,
    end: compareEnds(a.end, b.end) > 0 ? a.end : b.end,
  };
}

/** What lies in both; undefined where nothing does. */
export function commonRange(a: KeyRange, b: KeyRange): KeyRange | undefined {
  if (!rangesOverlap(a.start, a.end, b.start, b.end)) return undefined;
  return {
    start: compareBytes(a.start, b.start) > 0 ? a.start : b.start,
    end: compareEnds(a.end, b.end) < 0 ? a.end : b.end,
  };
}

export function isInside(part: KeyRange, whole: KeyRange): boolean {
  return compareBytes(part.start, whole.start) >= 0 && compareEnds(part.end, whole.end) <= 0;
}

/** An empty end is behind all others. */
function compareEnds(a: Uint8Array, b: Uint8Array): number {
  if (a.length === 0 || b.length === 0) return b.length - a.length;
  return compareBytes(a, b);
}

/** In order; those that overlap or meet are one. */
function joined(ranges: readonly KeyRange[]): readonly KeyRange[] {
  const found: KeyRange[] = [];
  for (const range of [...ranges].sort((a, b) => compareBytes(a.start, b.start))) {
    const last = found.at(-1);
    const meets = last !== undefined && (last.end.length === 0 || compareBytes(range.start, last.end) <= 0);
    if (meets) found[found.length - 1] = hullOf(last, range);
    else found.push(range);
  }
  return found;
}

/** In a hash keyspace keys of a range lie in all slots, unless they must have the same. */
function spanOf(range: KeyRange, { partition, slots }: KeyspaceDescriptor): KeyRange {
  if (partition === "range") return range;
  const { start, end } = range;
  const isKey = equalBytes(end, keyBehind(start));
  const slot = isKey ? slotAt(encodeKey(start, partition, slots)) : sharedSlot(start, end, slots);
  return slot === undefined ? { start: noBytes, end: noBytes } : inSlot(slot, range, slots);
}

/** A range of the users' keys as it lies in a slot. */
export function inSlot(slot: number, { start, end }: KeyRange, slots: number): KeyRange {
  return {
    start: concatBytes(slotBoundary(slot), start),
    end: end.length > 0 ? concatBytes(slotBoundary(slot), end) : boundaryBehind(slot, slots),
  };
}

/** Where the next slot begins; empty behind the last one. */
export function boundaryBehind(slot: number, slots: number): Uint8Array {
  return slot + 1 < slots ? slotBoundary(slot + 1) : noBytes;
}

function markOf(keyspace: number, ranges: readonly KeyRange[]): Uint8Array {
  const bytes = encode([keyspace, ranges.map(({ start, end }) => [start, end])]);
  return createHash("sha256").update(bytes).digest().subarray(0, markBytes);
}
