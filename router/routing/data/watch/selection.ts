import { createHash } from "node:crypto";
import {
  compareBytes,
  concatBytes,
  decodeKey,
  encode,
  encodeKey,
  equalBytes,
  inRange,
  type KeyRange,
  type KeyspaceDescriptor,
  keyAfter,
  sharedSlot,
  slotAt,
  slotBoundary,
} from "#proto";
import { allKeys, boundaryAfter, commonRange, hullOf } from "../../core/routes/key-ranges.ts";

export const fingerprintBytes = 8;

/** The keys that a watch selects, and the encoded ranges that contain them. */
export class Selection {
  /** Identifies the selection. Tokens carry it, so that a watch cannot resume from a token for other keys. */
  readonly fingerprint: Uint8Array;
  /** Ranges of user keys, sorted. No two overlap or touch. */
  readonly ranges: readonly KeyRange[];
  /** For each range, the smallest range of encoded keys that contains it. */
  readonly spans: readonly KeyRange[];
  readonly #partition: KeyspaceDescriptor["partition"];

  /** @param ranges - of user keys; at least one */
  constructor(keyspace: KeyspaceDescriptor, ranges: readonly KeyRange[]) {
    this.#partition = keyspace.partition;
    this.ranges = joined(ranges);
    this.spans = this.ranges.map((range) => spanOf(range, keyspace));
    this.fingerprint = fingerprintOf(keyspace.id, this.ranges);
  }

  /** The index of the range that contains an encoded key, or -1. */
  rangeOf(key: Uint8Array): number {
    const own = decodeKey(key, this.#partition);
    return this.ranges.findIndex(({ start, end }) => inRange(own, start, end));
  }

  /** The smallest subrange of `range` that contains all its selected keys. Undefined if it has none. */
  within(range: KeyRange): KeyRange | undefined {
    let hull: KeyRange | undefined;
    for (const span of this.spans) {
      const part = commonRange(range, span);
      if (part !== undefined) hull = hull === undefined ? part : hullOf(hull, part);
    }
    return hull;
  }
}

/** Sorts ranges, and merges those that overlap or touch. */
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

/** In a hash keyspace, a range spans all slots unless all its keys must hash to the same one. */
function spanOf(range: KeyRange, { partition, slots }: KeyspaceDescriptor): KeyRange {
  if (partition === "range") return range;
  const { start, end } = range;
  const isKey = equalBytes(end, keyAfter(start));
  const slot = isKey ? slotAt(encodeKey(start, partition, slots)) : sharedSlot(start, end, slots);
  return slot === undefined ? allKeys : inSlot(slot, range, slots);
}

/** Encodes a range of user keys within one slot. */
export function inSlot(slot: number, { start, end }: KeyRange, slots: number): KeyRange {
  return {
    start: concatBytes(slotBoundary(slot), start),
    end: end.length > 0 ? concatBytes(slotBoundary(slot), end) : boundaryAfter(slot, slots),
  };
}

function fingerprintOf(keyspace: number, ranges: readonly KeyRange[]): Uint8Array {
  const bytes = encode([keyspace, ranges.map(({ start, end }) => [start, end])]);
  return createHash("sha256").update(bytes).digest().subarray(0, fingerprintBytes);
}
