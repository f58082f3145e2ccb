import { createHash } from "node:crypto";
import {
  encode,
  encodeMember,
  FieldReader,
  keyAfter,
  type LeaseId,
  type LeaseMember,
  leaseIdOfHex,
  leaseRowKey,
  type StoredValue,
  systemKeyspace,
  type TxnCompare,
} from "#proto";
import type { Procedure } from "../../core/procedure.ts";
import type { KeyRange } from "../../core/routes/route-map.ts";
import type { InKeyspace } from "../../core/txn-request.ts";
import type { LeaseReads } from "./calls.ts";

/** A live lease. */
export interface Lease {
  readonly lease: LeaseId;
  /** The revision of the grant. A renewal does not change it. */
  readonly revision: number;
  /** The lease's TTL; absent for a Consul session without a TTL, like `expiresMs`. */
  readonly ttlMs?: number | undefined;
  /** Wall clock in ms since 1970. */
  readonly expiresMs?: number | undefined;
  /** The attributes of a Consul session, which are opaque here. Absent for other leases. */
  readonly session?: string | undefined;
  /** The principal that was granted it. Absent in rows from below cluster version 6. */
  readonly owner?: string | undefined;
}

/** The value of a lease's `lease` row. */
export function encodeLease({
  ttlMs,
  session,
  owner,
}: Pick<Lease, "ttlMs" | "session" | "owner">): Uint8Array {
  return encode([ttlMs ?? null, session ?? null, ...(owner === undefined ? [] : [owner])]);
}

/** @throws ProtocolError */
export function decodeLease(lease: LeaseId, { value, revision, expiresMs }: StoredValue): Lease {
  const f = FieldReader.of(value, "lease");
  return {
    lease,
    revision,
    expiresMs,
    ttlMs: f.optional((r) => r.integer(1)),
    session: f.optional((r) => r.text()),
    owner: f.optional((r) => r.text()),
  };
}

/** @returns undefined if the lease has ended, or never existed */
export function* findLease(reads: LeaseReads, lease: LeaseId): Procedure<Lease | undefined> {
  const row = yield* reads.read(leaseRowKey("lease", lease));
  return row && decodeLease(lease, row);
}

/** The keys of the internal keyspace that hold one lease's row, or those of all leases. */
export function leaseRange(lease?: LeaseId): KeyRange {
  const start = leaseRowKey("lease", lease ?? leaseIdOfHex("0".repeat(32)));
  return { start, end: keyAfter(leaseRowKey("lease", lease ?? leaseIdOfHex("f".repeat(32)))) };
}

/** The condition that the lease has not ended. */
export function leaseCondition(lease: LeaseId): InKeyspace<TxnCompare> {
  return { kind: "exists", keyspace: systemKeyspace, key: leaseRowKey("lease", lease), exists: true };
}

/** The internal key that exists during the lock delay of a key. Hashed, because of the key size limit. */
export function lockDelayKey(member: LeaseMember): Uint8Array {
  return Buffer.from(`delay/${createHash("sha256").update(encodeMember(member)).digest("hex")}`);
}
