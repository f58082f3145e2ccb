import { consulContentType, type StoredValue } from "#proto";
import { base64OfBytes, bufferOf } from "#router/http";

/** A key-value pair with Consul's metadata. */
export interface Entry {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** An unsigned 64-bit integer. */
  readonly flags: bigint;
  /** The revision that created the key. */
  readonly createIndex: number;
  readonly modifyIndex: number;
  /** The key was given a TTL through another API. A Consul write removes it. */
  readonly hasTtl?: boolean;
  /** The session that holds the key's lock. */
  readonly session?: string | undefined;
  /** How often the lock has been acquired. */
  readonly lockIndex: number;
}

/**
 * Encodes Consul's flags, creation index and lock index as parameters of the content type. They are stored
 * with the value, and other APIs still read the value unchanged.
 */
export function contentTypeOf({
  flags,
  createIndex,
  lockIndex,
}: {
  flags: bigint;
  createIndex: number | undefined;
  lockIndex: number;
}): string {
  const created = createIndex === undefined ? "" : `; created=${createIndex}`;
  const locks = lockIndex === 0 ? "" : `; locks=${lockIndex}`;
  return `${consulContentType(flags)}${locks}${created}`;
}

export function entryOf(
  key: Uint8Array,
  { value, revision, contentType, expiresMs, lease }: StoredValue,
): Entry {
  const flags = /; ?flags=(\d{1,20})\b/.exec(contentType)?.[1] ?? "0";
  const created = /; ?created=(\d{1,16})\b/.exec(contentType)?.[1];
  const locks = /; ?locks=(\d{1,15})\b/.exec(contentType)?.[1];
  return {
    key,
    value,
    flags: BigInt(flags),
    createIndex: created === undefined ? revision : Number(created),
    modifyIndex: revision,
    hasTtl: expiresMs !== undefined,
    session: lease,
    lockIndex: Number(locks ?? (lease === undefined ? 0 : 1)),
  };
}

/**
 * Serialises an entry by hand, because flags can exceed the range of a JavaScript number.
 * @param withValue - if false, `Value` is null
 */
export function entryJson(
  { key, value, flags, createIndex, modifyIndex, session, lockIndex }: Entry,
  withValue: boolean,
): string {
  const base64 = withValue && value.length > 0 ? JSON.stringify(base64OfBytes(value).base64) : "null";
  const holder = session === undefined ? "" : `"Session":"${session}",`;
  return `{"LockIndex":${lockIndex},"Key":${textJson(key)},"Flags":${flags},"Value":${base64},${holder}"CreateIndex":${createIndex},"ModifyIndex":${modifyIndex}}`;
}

export function textJson(key: Uint8Array): string {
  return JSON.stringify(bufferOf(key).toString());
}
