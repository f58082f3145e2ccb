/**
 * The claim of a caller's idempotency key, which is a part of a two-phase commit like any other (R70). It is
 * checked before the transaction's conditions, locked until the decision, and recorded only by a commit.
 * @module
 */
import type { Branch, Claim, CommitResponse } from "#proto";
import type { OverlayBatch } from "#storage";
import { idempotencyRow } from "../dedup/idempotency/record-row.ts";
import type { IdempotentRequest } from "../dedup/idempotency/records.ts";
import { claimFootprint } from "../transactions/footprint.ts";
import type { ShardState } from "./shard-state.ts";

/** A claim's record has no result. An empty one would count as evicted. */
const noResult = Uint8Array.of(0);

export function requestsOf(shard: ShardState, { key, ids, fingerprint }: Claim): IdempotentRequest[] {
  return ids.map((text) => {
    const id = Buffer.from(text, "latin1");
    return { row: idempotencyRow(shard.currentDescriptor.keyspace, key, id), id, fingerprint };
  });
}

/** @returns undefined if the transaction may use the idempotency key; otherwise the response to its step */
export function checkClaim(
  shard: ShardState,
  claim: Claim,
  tx: OverlayBatch,
  wallMicros: number,
): CommitResponse | "locked" | undefined {
  if (!shard.holds(shard.currentDescriptor.keyspace, claim.key)) return { kind: "cross_shard" };
  if (shard.transactions.locks.conflict(claimFootprint(claim), 0) !== undefined) return "locked";
  const clocks = { clockMicros: shard.clockMicros, wallMicros };
  const reasons = requestsOf(shard, claim).flatMap((request) => {
    const known = shard.idempotency.find(tx, request, clocks);
    // The same request has committed. Only its home can still have the result.
    return known?.kind === "done" ? "expired" : (known?.reason ?? []);
  });
  // A full shard rejects the new one of two ids, which must not hide the record of the other.
  const reason = reasons.find((one) => one !== "full") ?? reasons[0];
  return reason && { kind: "id_rejected", reason };
}

export function recordClaim(shard: ShardState, claim: Claim, branch: Branch, tx: OverlayBatch): void {
  if (!claim.branches.includes(branch)) return;
  // After a recovery, the key may belong to another shard (R57).
  if (!shard.holds(shard.currentDescriptor.keyspace, claim.key)) return;
  for (const request of requestsOf(shard, claim))
    shard.idempotency.record(tx, request, noResult, shard.clockMicros);
}
