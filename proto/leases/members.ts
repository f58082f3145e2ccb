import { concatBytes, latin1Of } from "../codec/bytes.ts";
import { encode, FieldReader } from "../codec/msgpack.ts";

/** The number of keys that one lease can have. Apply enforces it, so it is part of the log's meaning. */
export const leaseKeysMax = 256;

/**
 * The value of a lease's `members` row. It lists every key that names the lease (R61), and may list keys that
 * were overwritten or deleted since.
 */
export interface LeaseMembers {
  /** For a Consul session: how long its keys cannot be acquired after it has ended. */
  readonly lockDelayMs: number;
  /** The number of members after the last removal of stale ones. Only apply reads it, to keep it (R38). */
  readonly prunedTo: number;
  /** Results of `encodeMember`, without duplicates. */
  readonly members: readonly Uint8Array[];
}

export function encodeLeaseMembers({ lockDelayMs, prunedTo, members }: LeaseMembers): Uint8Array {
  return encode([lockDelayMs, prunedTo, members]);
}

/** @throws ProtocolError; the members are views */
export function decodeLeaseMembers(bytes: Uint8Array): LeaseMembers {
  const f = FieldReader.of(bytes, "lease members");
  return { lockDelayMs: f.integer(), prunedTo: f.integer(), members: readMembers(f) };
}

/** @throws ProtocolError */
export function readMembers(f: FieldReader): readonly Uint8Array[] {
  return f.list((member) => new FieldReader([member], "lease member").bytes());
}

/** A user key and the name of its keyspace. */
export interface LeaseMember {
  readonly keyspace: string;
  readonly key: Uint8Array;
}

/** No keyspace has a zero byte in its name. */
const separator = 0;

export function encodeMember({ keyspace, key }: LeaseMember): Uint8Array {
  return concatBytes(Buffer.from(keyspace, "latin1"), Uint8Array.of(separator), key);
}

export function decodeMember(member: Uint8Array): LeaseMember {
  const at = member.indexOf(separator);
  return { keyspace: latin1Of(member.subarray(0, at)), key: member.subarray(at + 1) };
}
