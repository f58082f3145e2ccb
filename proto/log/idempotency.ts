/**
 * Idempotency keys (`Idempotency-Key`), under which a write is applied once however often it is sent. A shard
 * stores the record with the first key of the write.
 * @module
 */
import { crc32 } from "node:zlib";
import { latin1Of } from "../codec/bytes.ts";
import { encode, FieldReader } from "../codec/msgpack.ts";

/** Whether `text` is a valid idempotency key from a client: 1 to 128 visible ASCII characters. */
export function isIdempotencyKey(text: string): boolean {
  return /^[\x21-\x7e]{1,128}$/.test(text);
}

/**
 * The idempotency key of one operation in a batch. It contains a space, so it cannot collide with a client's
 * key.
 */
export function batchIdempotencyKey(id: string, index: number): string {
  return `${id} ${index}`;
}

/** Maximum length of an idempotency key, including a batch index. */
export const idempotencyKeyBytesMax = 160;

/** Whether `text` is valid in a command: a client's idempotency key, optionally with a batch index. */
export function isCommandId(text: string): boolean {
  return text.length <= idempotencyKeyBytesMax && /^[\x21-\x7e]+(?: \d+)?$/.test(text);
}

/**
 * The time in a UUIDv7, which may be followed by a batch index, in ms since 1970. Undefined for any other id.
 */
export function timeOfId(id: Uint8Array): number | undefined {
  // The version digit excludes most other ids without a string.
  if (id[14] !== 0x37) return undefined;
  const parts = /^([\da-f]{8})-([\da-f]{4})-7[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}(?: \d+)?$/i.exec(
    latin1Of(id),
  );
  return parts === null ? undefined : Number.parseInt(`${parts[1]}${parts[2]}`, 16);
}

/**
 * `generated`: the client has made the key, and needs its record only during one call. `timed`: any other
 * UUIDv7. `plain`: a key without a time.
 */
export type IdempotencyKeyKind = "generated" | "timed" | "plain";

/** Part of the log's meaning (R11). A client marks its keys with `7c0d-8a`; those of a session have `700`. */
export function kindOfId(id: Uint8Array): IdempotencyKeyKind {
  if (timeOfId(id) === undefined) return "plain";
  return /^.{14}(?:7c0d-8a|700.-8.{16} )/.test(latin1Of(id)) ? "generated" : "timed";
}

/** Identifies a request, to detect a different one under the same idempotency key. */
export interface Fingerprint {
  readonly length: number;
  readonly checksum: number;
}

/** No request has this fingerprint. A record that has it does not count towards `keysMax`. */
export const noFingerprint: Fingerprint = { length: 0, checksum: 0 };

/** @param txn - the encoded transaction */
export function fingerprintOf(txn: Uint8Array): Fingerprint {
  return { length: txn.length, checksum: crc32(txn) };
}

export const idempotencyLimitsTag = 71;

/**
 * How long a shard retains idempotency records, and how many. A record is dropped when either limit is
 * reached; see `keysMax` for what remains of it.
 */
export interface IdempotencyLimits {
  readonly keepMs: number;
  readonly keepPerShard: number;
  /**
   * Large responses count against a limit of their own, so that they evict no record (R69). It is never
   * undone.
   */
  readonly separatesResults?: boolean;
  /** Each kind of key has `keepPerShard` records (R69). It needs `separatesResults`, and is never undone. */
  readonly separatesKeys?: boolean;
  /**
   * The shard remembers each key without a time for `keepMs`, and rejects a new one while it has this many
   * (R69). It needs `separatesKeys`. A later command without it leaves it unchanged.
   */
  readonly keysMax?: number | undefined;
}

/**
 * The limits of a shard whose log has not set any. They must never change, because replicas of different
 * builds must retain the same records (R38). New defaults of the settings reach a shard through its log.
 */
export const initialIdempotencyLimits: IdempotencyLimits = { keepMs: 86_400_000, keepPerShard: 100_000 };

export function encodeIdempotencyLimits(limits: IdempotencyLimits): Uint8Array {
  const { keepMs, keepPerShard, separatesResults, separatesKeys, keysMax } = limits;
  if (keysMax !== undefined) return encode([idempotencyLimitsTag, keepMs, keepPerShard, true, true, keysMax]);
  const flags = separatesKeys === true ? [true, true] : separatesResults === true ? [true] : [];
  return encode([idempotencyLimitsTag, keepMs, keepPerShard, ...flags]);
}

/** @throws ProtocolError */
export function decodeIdempotencyLimits(bytes: Uint8Array): IdempotencyLimits {
  const f = FieldReader.of(bytes, "idempotency limits");
  f.choice([idempotencyLimitsTag]);
  const limits = { keepMs: f.integer(1), keepPerShard: f.integer(1) };
  if (f.optional((r) => r.boolean()) !== true) return limits;
  const separatesKeys = f.optional((r) => r.boolean()) === true;
  if (!separatesKeys) return { ...limits, separatesResults: true };
  const keysMax = f.optional((r) => r.integer(1));
  return { ...limits, separatesResults: true, separatesKeys, ...(keysMax !== undefined && { keysMax }) };
}
