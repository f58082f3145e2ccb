/**
 * The steps of a two-phase commit in a shard that is not the transaction's home (ADR 28).
 * @module
 */
import {
  type BranchTrial,
  type CommitResponse,
  commandKey,
  commandTxn,
  type DecodedWrite,
  encodeCommitResponse,
  type Finish,
  type Prepare,
  type Voted,
} from "#proto";
import type { OverlayBatch } from "#storage";
import { receiptRequest } from "../transactions/receipts.ts";
import { checkClaim, recordClaim } from "./claim.ts";
import { chargeOps, chargePart } from "./cost.ts";
import { lockStatus } from "./locks.ts";
import { originOf, PartEvaluator } from "./part.ts";
import type { ShardState } from "./shard-state.ts";

const untried: BranchTrial = { readBytes: 0 };
/** A failed condition ends a transaction without `else`, so the vote itself is its serialization point. */
const finalVote: Voted = {
  kind: "voted",
  holds: false,
  then: untried,
  else: untried,
  isLocked: false,
  counts: [],
};
const noReceipt = encodeCommitResponse({ kind: "finished" });

/** Evaluates a part's conditions, tries its branches without effect, and stores and locks it (R44, R46). */
export function prepare(
  shard: ShardState,
  write: DecodedWrite,
  step: Prepare,
  tx: OverlayBatch,
  wallMicros: number,
): CommitResponse | "locked" {
  const key = commandKey(write.command);
  const unclaimed = step.claim && checkClaim(shard, step.claim, tx, wallMicros);
  if (unclaimed !== undefined) return unclaimed;
  const part = new PartEvaluator(shard, step.part, tx, wallMicros);
  if (!part.isHeld) return { kind: "cross_shard" };
  const limit = chargePart(shard, step, tx);
  if (limit !== undefined) return { kind: "over_limit", limit };
  const status = lockStatus(shard, write, tx);
  if (status === "locked" || shard.transactions.part(step.txnId, key) !== undefined) return "locked";
  if (status === "outdated") return finalVote;
  part.deleteHidden();
  const checked = part.check();
  if (checked === undefined) return { kind: "read_limit" };
  const { holds, counts } = checked;
  if (!holds && !step.hasElse) return finalVote;
  const thenTrial = holds ? part.stage("then", checked.readBytes) : untried;
  const elseTrial = step.hasElse ? part.stage("else", checked.readBytes) : untried;
  const expiresMs = Math.min(checked.expiresMs, part.expiresMs);
  const stored = { key, prepare: step, sinceMicros: shard.clockMicros, wallMicros, expiresMs };
  shard.transactions.addPart(stored, commandTxn(write.command), tx);
  // Without a commit time, the home may decide at an earlier time. A read at it would not wait for this part.
  if (step.provenance === undefined) shard.versions.raiseStart(shard.clockMicros);
  return { kind: "voted", holds, then: thenTrial, else: elseTrial, isLocked: true, counts };
}

/**
 * Executes a part as decided, stores its receipt and unlocks it. A part that has finished before only has its
 * receipt.
 * @returns the encoded response
 */
export function finish(
  shard: ShardState,
  { txnId, verdict, skipsReceipt, commitMicros }: Finish,
  key: Uint8Array,
  tx: OverlayBatch,
): Uint8Array {
  const { transactions, idempotency } = shard;
  const part = transactions.part(txnId, key);
  if (part !== undefined) transactions.removePart(part, tx);
  if (verdict === "abort") return noReceipt;
  const { keyspace } = shard.currentDescriptor;
  if (part === undefined) {
    const request = receiptRequest(keyspace, key, txnId);
    const known = idempotency.find(tx, request, { clockMicros: shard.clockMicros, wallMicros: 0 });
    return known?.kind === "done" ? known.response : noReceipt;
  }
  chargeOps(shard, part.prepare.part.txn[verdict], tx);
  const { provenance, claim } = part.prepare;
  if (claim !== undefined) recordClaim(shard, claim, verdict, tx);
  if (commitMicros !== undefined) shard.reachCommitTime(commitMicros);
  const origin = originOf(provenance, txnId, commitMicros);
  const receipt = new PartEvaluator(shard, part.prepare.part, tx, part.wallMicros).execute(verdict, origin);
  if (commitMicros === undefined || provenance === undefined) shard.noteUntimedCommit(tx);
  const response = encodeCommitResponse({ kind: "finished", receipt });
  const isOnlyClaim = claim !== undefined && receipt.at.length === 0;
  // After a recovery, the row may belong to another shard (R57).
  if (skipsReceipt !== true && !isOnlyClaim && shard.holds(keyspace, key))
    idempotency.record(tx, receiptRequest(keyspace, key, txnId), response, shard.clockMicros);
  return response;
}
