import { encode, FieldReader } from "../codec/msgpack.ts";

export const keepHistoryTag = 72;

/** Starts or extends the recording of a shard's change history, because a watch needs it. */
export interface KeepHistory {
  /** How long a change is retained. */
  readonly keepMs: number;
  /** Size limit of the history. The newest changes are retained. */
  readonly keepBytes: number;
  /** Also records commit times and touches, for ordered feeds (R79). */
  readonly isTimed?: boolean;
}

export function encodeKeepHistory({ keepMs, keepBytes, isTimed }: KeepHistory): Uint8Array {
  return encode([keepHistoryTag, keepMs, keepBytes, ...(isTimed === true ? [true] : [])]);
}

/** @throws ProtocolError */
export function decodeKeepHistory(bytes: Uint8Array): KeepHistory {
  const f = FieldReader.of(bytes, "keep history");
  f.choice([keepHistoryTag]);
  const limits = { keepMs: f.integer(1), keepBytes: f.integer(1) };
  return f.optional((r) => r.boolean()) === true ? { ...limits, isTimed: true } : limits;
}
