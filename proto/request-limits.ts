import { encode, FieldReader } from "./codec.ts";

export const requestLimitsTag = 71;

/** How long a shard retains idempotency records, and how many. A record is dropped when either limit is reached. */
export interface RequestLimits {
  readonly keepMs: number;
  readonly keepPerShard: number;
}

/**
 * The limits of a shard whose log has not set any. They must never change, because replicas of different builds must
 * retain the same records (R38). New defaults of the settings reach a shard through its log.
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
