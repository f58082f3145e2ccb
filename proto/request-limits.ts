import { encode, FieldReader } from "./codec.ts";

export const requestLimitsTag = 71;

/** How long a shard remembers what it has done under users' ids: whichever ends first. */
export interface RequestLimits {
  readonly keepMs: number;
  readonly keepPerShard: number;
}

/**
 * What holds in a shard whose log has not said otherwise. For ever: replicas of two builds must remember alike (R38).
 * New defaults of the settings reach a shard through its log.
 */
export const firstRequestLimits: RequestLimits = { keepMs: 86_400_000, keepPerShard: 100_000 };

export function encodeRequestLimits({ keepMs, keepPerShard }: RequestLimits): Uint8Array {
  return encode([requestLimitsTag, keepMs, keepPerShard]);
}

/** @throws ProtocolError */
export function decodeRequestLimits(bytes: Uint8Array): RequestLimits {
  const f = FieldReader.of(bytes, "idempotency limits");
  f.choice([requestLimitsTag]);
  return { keepMs: f.integer(1), keepPerShard: f.integer(1) };
}
