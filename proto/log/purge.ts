import { encode, FieldReader } from "../codec/msgpack.ts";
import { inRange, slotBytes } from "../keys/keys.ts";
import type { KeyRange } from "../keys/ranges.ts";
import { readTimeMicros } from "./provenance.ts";

export const purgeTag = 79;

/** Deletes one slice of the versions of some keys, whatever their age. It may be repeated. */
export interface Purge {
  /** Encoded keys. The shard must hold the start, and stops at its own end. */
  readonly span: KeyRange;
  /** In a hash keyspace, the user keys that are selected in each slot of the span. */
  readonly inSlots: KeyRange | undefined;
}

export interface PurgeSlice extends Purge {
  /**
   * The versions of the key at the span's start are erased only up to this commit time, because writes can
   * add them faster than slices erase them (R138).
   */
  readonly untilMicros?: number | undefined;
}

export interface PurgeCommand extends PurgeSlice {
  /** The values also leave the open snapshots and the change log (R120). */
  readonly erasesCopies?: boolean;
  /** With `erasesCopies`: no retry is replayed the values either (R120). */
  readonly erasesResults?: boolean;
}

/** Whether an encoded key is one of the purged ones. */
export function purgeSelects({ span, inSlots }: Purge, key: Uint8Array): boolean {
  if (!inRange(key, span.start, span.end)) return false;
  return inSlots === undefined || inRange(key.subarray(slotBytes), inSlots.start, inSlots.end);
}

export function purgeFields({ span, inSlots }: Purge): readonly unknown[] {
  return [span.start, span.end, ...(inSlots === undefined ? [] : [inSlots.start, inSlots.end])];
}

/** @throws ProtocolError; the keys are views */
export function readPurge(f: FieldReader): Purge {
  const range = (r: FieldReader): KeyRange => ({ start: r.bytes(), end: r.bytes() });
  return { span: range(f), inSlots: f.optional(range) };
}

export function encodePurge(purge: PurgeCommand): Uint8Array {
  const absentSlots = purge.inSlots === undefined ? [null] : [];
  const until = purge.untilMicros === undefined ? [] : [purge.untilMicros];
  const flags = purge.erasesResults ? [true, true, ...until] : [true];
  return encode([purgeTag, ...purgeFields(purge), ...(purge.erasesCopies ? [...absentSlots, ...flags] : [])]);
}

/** @throws ProtocolError; the keys are views */
export function decodePurge(bytes: Uint8Array): PurgeCommand {
  const f = FieldReader.of(bytes, "purge");
  f.choice([purgeTag]);
  const purge = { ...readPurge(f), erasesCopies: f.optional((r) => r.boolean()) === true };
  if (f.optional((r) => r.boolean()) !== true) return purge;
  return { ...purge, erasesResults: true, untilMicros: f.optional(readTimeMicros) };
}
