import { hexOf, latin1Of } from "../codec/bytes.ts";

/** A lease's id: 16 bytes, written as a UUID in lower case. Consul expects that form of a session id. */
export type LeaseId = string;

export const leaseIdBytes = 16;

const idPattern = /^[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}$/;
/** The first group of an id is the hash tag of its rows, so that they are always in one shard. */
const tagLength = 8;

export function isLeaseId(text: string): boolean {
  return idPattern.test(text);
}

/** @param hex - 32 hexadecimal digits */
export function leaseIdOfHex(hex: string): LeaseId {
  return [hex.slice(0, 8), hex.slice(8, 12), hex.slice(12, 16), hex.slice(16, 20), hex.slice(20)].join("-");
}

export function leaseIdOfBytes(bytes: Uint8Array): LeaseId {
  return leaseIdOfHex(hexOf(bytes));
}

export function bytesOfLeaseId(lease: LeaseId): Uint8Array {
  return Buffer.from(lease.replaceAll("-", ""), "hex");
}

/**
 * The two rows of a lease in the internal keyspace. The `lease` row has the TTL, and the lease is alive while
 * it exists. The `members` row lists the attached keys, and remains until they are deleted (R62).
 */
export type LeaseRow = "lease" | "members";

/** The user key of a lease's row. Keys of one kind sort by id. */
export function leaseRowKey(row: LeaseRow, lease: LeaseId): Uint8Array {
  return Buffer.from(`${row}/{${lease.slice(0, tagLength)}}${lease.slice(tagLength)}`, "latin1");
}

/** The lease whose row of this kind has the user key; undefined for any other key. */
export function leaseOfRowKey(row: LeaseRow, key: Uint8Array): LeaseId | undefined {
  const [, kind, tag, rest] = /^(\w+)\/\{(.{8})\}(.*)$/.exec(latin1Of(key)) ?? [];
  return kind === row && isLeaseId(`${tag}${rest}`) ? `${tag}${rest}` : undefined;
}
