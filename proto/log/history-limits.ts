import { encode, FieldReader } from "../codec/msgpack.ts";
import type { Partition } from "../keys/keys.ts";

export const historyLimitsTag = 77;

/** Switches a shard's key history on or off, and sets how many old versions it keeps. */
export interface HistoryLimits {
  /** That of the keyspace's setting. A shard ignores a lower one, which comes from an outdated route. */
  readonly serial: number;
  /** How long an old version is kept; 0 for no history. */
  readonly keepMs: number;
  /** Size limit of the old versions. The newest are kept. */
  readonly keepBytes: number;
  /** Tells where the user key starts in an encoded key. */
  readonly partition: Partition;
}

export function historyLimitsFields(limits: HistoryLimits): readonly unknown[] {
  return [limits.serial, limits.keepMs, limits.keepBytes, limits.partition];
}

/** @throws ProtocolError */
export function readHistoryLimits(f: FieldReader): HistoryLimits {
  const [serial, keepMs, keepBytes] = [f.integer(), f.integer(), f.integer(1)];
  return { serial, keepMs, keepBytes, partition: f.choice(["hash", "range"] as const) };
}

export function encodeHistoryLimits(limits: HistoryLimits): Uint8Array {
  return encode([historyLimitsTag, ...historyLimitsFields(limits)]);
}

/** @throws ProtocolError */
export function decodeHistoryLimits(bytes: Uint8Array): HistoryLimits {
  const f = FieldReader.of(bytes, "history limits");
  f.choice([historyLimitsTag]);
  return readHistoryLimits(f);
}
