import { encode, FieldReader } from "../codec/msgpack.ts";

export const keepHistoryTag = 72;

/** Starts or extends the recording of a shard's change history, because a watch needs it. */
export interface KeepHistory {
  /** How long a change is retained. */
  readonly keepMs: number;
  /** Size limit of the history. The newest changes are retained. */
  readonly keepBytes: number;
}

export function encodeKeepHistory({ keepMs, keepBytes }: KeepHistory): Uint8Array {
  return encode([keepHistoryTag, keepMs, keepBytes]);
}

/** @throws ProtocolError */
export function decodeKeepHistory(bytes: Uint8Array): KeepHistory {
  const f = FieldReader.of(bytes, "keep history");
  f.choice([keepHistoryTag]);
  return { keepMs: f.integer(1), keepBytes: f.integer(1) };
}
