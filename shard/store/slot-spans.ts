/** Where a range of user keys lies among the encoded keys of a hash keyspace. @module */
import { compareBytes, concatBytes, type KeyBounds, noBytes, slotAt, slotBoundary } from "#proto";

const lastSlot = 0xffff;

/** @param end - empty if unbounded */
export function isBefore(key: Uint8Array, end: Uint8Array): boolean {
  return end.length === 0 || compareBytes(key, end) < 0;
}

/** Undefined after the last slot that a keyspace can have. */
export function nextSlotStart(slot: number): Uint8Array | undefined {
  return slot < lastSlot ? slotBoundary(slot + 1) : undefined;
}

/** The encoded keys from `from` on that are in its slot, and whose user keys are within `keys`. */
export function spanInSlot(from: Uint8Array, keys: KeyBounds): KeyBounds {
  const slot = slotAt(from);
  const first = concatBytes(slotBoundary(slot), keys.start);
  const start = compareBytes(from, first) > 0 ? from : first;
  if (keys.end.length > 0) return { start, end: concatBytes(slotBoundary(slot), keys.end) };
  return { start, end: nextSlotStart(slot) ?? noBytes };
}
