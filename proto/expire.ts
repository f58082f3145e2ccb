import { encode, FieldReader } from "./codec.ts";

export const expireTag = 70;

/** One key whose TTL has ended: it goes if that is still its TTL (R26). */
export interface Expired {
  /** Encoded key. */
  readonly key: Uint8Array;
  /** Wall clock in ms since 1970. */
  readonly expiresMs: number;
}

/** Keys that the shard's leader found past their TTL. */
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

/** Moves a shard's expiry watermark (R26). `ms` is wall clock in ms since 1970. */
export type WatermarkCommand =
  /** Every key whose TTL ends at or before `ms` is absent from here on. */
  | { readonly kind: "raise"; readonly ms: number }
  /** No hidden row is left. Void unless the watermark is still `ms` and the shard's range is still at `version`. */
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
