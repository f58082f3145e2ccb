import {
  contentTypeBytesMax,
  decodeLeaseMembers,
  encodeLeaseMembers,
  type LeaseMembers,
  latin1Of,
  leaseKeysMax,
  type PutOp,
  type StoredValue,
  type TxnOp,
  type TxnOpFailure,
  type TxnOpResult,
  tryDecode,
} from "#proto";
import type { WriteSet } from "../store/write-set.ts";

/**
 * The operations of leases. `TxnEvaluator` calls them with the key's current value.
 * @module
 */

type OpOf<Kind extends TxnOp["kind"]> = Extract<TxnOp, { kind: Kind }>;

/** The fields that attach a value to a lease; none if it has no lease. */
export function leaseFields(
  from: StoredValue | PutOp | undefined,
): Pick<StoredValue, "lease" | "outlivesLease"> {
  if (from?.lease === undefined) return {};
  return from.outlivesLease === true ? { lease: from.lease, outlivesLease: true } : { lease: from.lease };
}

/** Always draws a revision, so that a comparison of the row's revision detects every attach. */
export function changeMembers(
  writes: WriteSet,
  { key, add, remove }: OpOf<"members">,
  current: StoredValue | undefined,
): TxnOpResult | TxnOpFailure {
  const before = membersIn(current);
  if (current === undefined || before === undefined) return "not_found";
  const byName = new Map([...before.members, ...add].map((member) => [latin1Of(member), member]));
  for (const member of remove) byName.delete(latin1Of(member));
  if (byName.size > leaseKeysMax) return "value_too_large";
  const prunedTo = add.length === 0 ? byName.size : before.prunedTo;
  const value = encodeLeaseMembers({ ...before, prunedTo, members: [...byName.values()] });
  const revision = writes.nextRevision();
  writes.put(key, { revision, contentType: current.contentType, value });
  return { kind: "put", revision };
}

/** Apply must not throw at a row of another format (R12). */
function membersIn(row: StoredValue | undefined): LeaseMembers | undefined {
  return row && tryDecode(decodeLeaseMembers, row.value);
}

/** Deletes the key, or detaches one that outlives its lease, but only if it still names the lease (R63). */
export function evict(
  writes: WriteSet,
  { key, lease }: OpOf<"evict">,
  current: StoredValue | undefined,
): TxnOpResult {
  const revision = writes.nextRevision();
  if (current?.lease !== lease) return { kind: "deleted", deleted: false, revision };
  writes.noteEviction(key);
  if (current.outlivesLease === true)
    writes.put(key, { revision, contentType: withCreateIndex(current), value: current.value });
  else writes.delete(key, revision);
  return { kind: "deleted", deleted: true, revision };
}

/**
 * Only Consul's locks outlive their lease. Their creation index is a parameter of the content type, or else
 * the revision, which is about to change. This is apply's only knowledge of Consul. It decides stored bytes,
 * so it is part of the log's meaning and must never change (R38).
 */
function withCreateIndex({ contentType, revision }: StoredValue): string {
  const extended = `${contentType}; created=${revision}`;
  const fits = Buffer.byteLength(extended) <= contentTypeBytesMax;
  return fits && !contentType.includes("created=") ? extended : contentType;
}
