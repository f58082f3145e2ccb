import { encode, FieldReader } from "../codec/msgpack.ts";

export const expireTag = 70;

/** A key whose TTL has ended. Apply deletes it only if it still has this expiry time (R26). */
export interface Expired {
  /** Encoded key. */
  readonly key: Uint8Array;
  /** Wall-clock time in ms since 1970. */
  readonly expiresMs: number;
}

/** Deletes keys that the shard's leader has found expired. */
export interface ExpireCommand {
  readonly keyspace: number;
  readonly keys: readonly Expired[];
}

export function encodeExpire({ keyspace, keys }: ExpireCommand): Uint8Array {
  return encode([expireTag, keyspace, keys.map((k) => [k.key, k.expiresMs])]);
}

/** @throws ProtocolError; keys are views */
export function decodeExpire(bytes: Uint8Array): ExpireCommand {
  const f = FieldReader.of(bytes, "expire");
  f.choice([expireTag]);
  return {
    keyspace: f.integer(1),
    keys: f.list((value) => {
      const r = new FieldReader(value, "expired key");
      return { key: r.bytes(), expiresMs: r.integer() };
    }),
  };
}

export const watermarkTag = 75;

/** Moves a shard's expiry watermark (R26). `ms` is wall-clock time in ms since 1970. */
export type WatermarkCommand =
  /** Every key whose TTL ends at or before `ms` is absent from here on. */
  | { readonly kind: "raise"; readonly ms: number }
  /**
   * All hidden rows have been deleted. Ignored unless the watermark is still `ms` and the epoch version is
   * still `version`.
   */
  | { readonly kind: "clear"; readonly ms: number; readonly version: number };

export function encodeWatermark(command: WatermarkCommand): Uint8Array {
  return encode([watermarkTag, command.ms, command.kind === "clear" ? command.version : null]);
}

/** @throws ProtocolError */
export function decodeWatermark(bytes: Uint8Array): WatermarkCommand {
  const f = FieldReader.of(bytes, "expiry watermark");
  f.choice([watermarkTag]);
  const ms = f.integer();
  const version = f.optional((r) => r.integer());
  return version === undefined ? { kind: "raise", ms } : { kind: "clear", ms, version };
}
