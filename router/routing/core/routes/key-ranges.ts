/**
 * Half-open ranges of keys. An empty end is unbounded.
 * @module
 */
import {
  compareBytes,
  inRange,
  isBefore,
  isInside,
  type KeyspaceDescriptor,
  keyAfter,
  noBytes,
  rangesOverlap,
  sharedSlot,
  slotBoundary,
} from "#proto";
import type { KeyRange, KeyspaceRoutes } from "./route-map.ts";

export const allKeys: KeyRange = { start: noBytes, end: noBytes };

export function rangeOfKey(key: Uint8Array): KeyRange {
  return { start: key, end: keyAfter(key) };
}

export function isEmptyRange({ start, end }: KeyRange): boolean {
  return !isBefore(start, end);
}

export function hasKey({ start, end }: KeyRange, key: Uint8Array): boolean {
  return inRange(key, start, end);
}

export function laterKey(a: Uint8Array, b: Uint8Array): Uint8Array {
  return compareBytes(a, b) > 0 ? a : b;
}

/** The keys of both ranges. The result may be empty. */
export function intersection(a: KeyRange, b: KeyRange): KeyRange {
  return { start: laterKey(a.start, b.start), end: endsBefore(a, b) ? a.end : b.end };
}

/** The intersection, or undefined if the ranges do not overlap. */
export function commonRange(a: KeyRange, b: KeyRange): KeyRange | undefined {
  return rangesOverlap(a.start, a.end, b.start, b.end) ? intersection(a, b) : undefined;
}

/** The smallest range that contains both. */
export function hullOf(a: KeyRange, b: KeyRange): KeyRange {
  return {
    start: compareBytes(a.start, b.start) < 0 ? a.start : b.start,
    end: endsBefore(a, b) ? b.end : a.end,
  };
}

function endsBefore(a: KeyRange, b: KeyRange): boolean {
  return a.end.length > 0 && isBefore(a.end, b.end);
}

/** The start of the next slot. Empty after the last slot. */
export function boundaryAfter(slot: number, slots: number): Uint8Array {
  return slot + 1 < slots ? slotBoundary(slot + 1) : noBytes;
}

/** The encoded keys of one slot. */
export function slotRange(slot: number, slots: number): KeyRange {
  return { start: slotBoundary(slot), end: boundaryAfter(slot, slots) };
}

/** The encoded keys that can hold user keys of `range`. In a hash keyspace, these are one slot or all. */
export function encodedRange({ partition, slots }: KeyspaceDescriptor, range: KeyRange): KeyRange {
  if (partition === "range") return range;
  const slot = sharedSlot(range.start, range.end, slots);
  return slot === undefined ? allKeys : slotRange(slot, slots);
}

/** Divides encoded keys at the known shard boundaries. The pieces cover them even if the routes are stale. */
export function divideByShard(range: KeyRange, { sorted }: KeyspaceRoutes): KeyRange[] {
  const inner = sorted.map(({ shard }) => shard.start).filter((key) => isInside(key, range));
  return [range.start, ...inner].map((start, i) => ({ start, end: inner[i] ?? range.end }));
}
