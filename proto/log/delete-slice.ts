import { encode, FieldReader, ProtocolError } from "../codec/msgpack.ts";
import { encodedKeyBytesMax } from "../keys/keys.ts";
import { type Purge, purgeFields, readPurge } from "./purge.ts";
import { txnOpsMax } from "./txn.ts";

/** The lowest key, because no key is empty. */
const firstKey = Uint8Array.of(0);

/**
 * Deletes the first keys of a span within one shard, in the order of encoded keys (ADR 60). Each key is a
 * change of its own, as in a transaction in independent mode.
 */
export interface DeleteSlice extends Purge {
  /** The most rows that the command visits. */
  readonly limit: number;
}

/** The response to a `DeleteSlice`. */
export interface Sliced {
  readonly kind: "sliced";
  /** The number of keys that existed and were deleted. */
  readonly deleted: number;
  /** The commit time of the deletes. */
  readonly commitMicros: number;
  /** The encoded keys before `rest` that were left because transactions lock them. They may be absent. */
  readonly locked: readonly Uint8Array[];
  /** The encoded key at which the span continues; undefined at its end. */
  readonly rest: Uint8Array | undefined;
}

/** The key that routes the command. A bound may be empty, or longer than any key. */
export function deleteSliceKey({ span: { start } }: DeleteSlice): Uint8Array {
  return start.length === 0 ? firstKey : start.subarray(0, encodedKeyBytesMax);
}

export function encodeDeleteSlice(slice: DeleteSlice): Uint8Array {
  return encode([slice.limit, ...purgeFields(slice)]);
}

/** @throws ProtocolError; the keys are views */
export function decodeDeleteSlice(bytes: Uint8Array): DeleteSlice {
  const f = FieldReader.of(bytes, "delete slice");
  const limit = f.integer(1);
  if (limit > txnOpsMax) throw new ProtocolError(`delete slice: the limit is above ${txnOpsMax}`);
  return { limit, ...readPurge(f) };
}
