import { encode, FieldReader } from "../codec/msgpack.ts";
import { readTimeMicros } from "./provenance.ts";

/**
 * Every command in a shard's log starts with a tag that identifies its type. Tags never change and stay
 * below 128. Those from `internalTagMin` on are internal commands, which a router must not propose. The table
 * in `shard/apply/command-table.ts` lists them all.
 * @module
 */
export const internalTagMin = 64;
export const noopTag = 64;

/** The first byte of a MessagePack array is at least this. Tags of the fixed layout are lower. */
const arrayMin = 0x90;

/** The tag of a command in either format: the first byte, or the first field of a short MessagePack array. */
export function commandTag(bytes: Uint8Array): number {
  const first = bytes[0] ?? 0;
  return first < arrayMin ? first : (bytes[1] ?? 0);
}

/**
 * A no-op command, which only advances the shard's clock to the timestamp of its entry (R24).
 * @param floorMicros - a time that the clock must reach too.
 */
export function encodeNoop(floorMicros?: number): Uint8Array {
  return encode(floorMicros === undefined ? [noopTag] : [noopTag, floorMicros]);
}

/**
 * @returns the floor of a no-op, if it has one.
 * @throws ProtocolError
 */
export function decodeNoop(bytes: Uint8Array): number | undefined {
  const f = FieldReader.of(bytes, "no-op");
  f.choice([noopTag]);
  return f.optional(readTimeMicros);
}
