/**
 * The steps of a two-phase commit in the transaction's home (ADR 28).
 * @module
 */
import {
  type CommitResponse,
  commandKey,
  type Decide,
  type Decided,
  type DecodedWrite,
  firstFailure,
  precedesPurge,
  type Resolution,
  txnReadBytesMax,
} from "#proto";
import type { OverlayBatch } from "#storage";
import { checkClaim, recordClaim } from "./claim.ts";
import { chargePart } from "./cost.ts";
import { lockStatus } from "./locks.ts";
import { originOf, PartEvaluator } from "./part.ts";
import type { ShardState } from "./shard-state.ts";

/**
 * Chooses the branch. Unless an op fails on any shard, it executes the home's part and writes the commit
 * record. This is the serialization point: every other part is locked, and the home's part runs at once.
 */
export function decide(
  shard: ShardState,
  write: DecodedWrite,
  step: Decide,
  tx: OverlayBatch,
  wallMicros: number,
): CommitResponse | "locked" {
  const { txnId, votes, parts, hasElse, provenance, claim } = step;
  const { transactions } = shard;
  const aborted: Decided = {
    kind: "decided",
    txnId,
    succeeded: false,
    verdict: "abort",
    parts: [],
    receipt: { at: [], results: [] },
  };
  const unclaimed = claim && checkClaim(shard, claim, tx, wallMicros);
  if (unclaimed !== undefined) return unclaimed;
  if (!votes.holds && !hasElse) return aborted;
  // A participant may have aborted already (R47).
  if (parts.length > 0 && step.ticket <= transactions.abortedThrough)
    return { kind: "stale_ticket", abortedThrough: transactions.abortedThrough };
  const part = new PartEvaluator(shard, step.part, tx, wallMicros);
  if (!part.isHeld) return { kind: "cross_shard" };
  const limit = chargePart(shard, step, tx);
  if (limit !== undefined) return { kind: "over_limit", limit };
  const status = lockStatus(shard, write, tx);
  if (status !== "free") return status === "locked" ? status : aborted;
  part.deleteHidden();
  const checked = part.check();
  if (checked === undefined) return { kind: "read_limit" };
  const succeeded = votes.holds && checked.holds;
  if (!succeeded && !hasElse) return aborted;
  const verdict = succeeded ? "then" : "else";
  const readBytes = checked.readBytes + votes[verdict].readBytes;
  if (readBytes > txnReadBytesMax && votes[verdict].failure === undefined) return { kind: "read_limit" };
  const commitMicros = provenance && shard.chooseCommitTime(step.votedMicros ?? 0);
  const origin = originOf(provenance, txnId, commitMicros);
  const staged = part.stage(
    verdict,
    readBytes,
    origin && { ...origin, isPurge: precedesPurge(write.command) },
  );
  const failure = firstFailure(votes[verdict].failure, staged.failure);
  if (failure !== undefined) return { ...aborted, succeeded, failure };
  staged.commit();
  if (claim !== undefined) recordClaim(shard, claim, verdict, tx);
  if (parts.length > 0) {
    transactions.addCommit({ txnId, key: commandKey(write.command), verdict, parts, commitMicros }, tx);
    if (commitMicros === undefined) shard.noteUntimedCommit(tx);
  }
  return { kind: "decided", txnId, succeeded, verdict, parts, receipt: staged.receipt, commitMicros };
}

/** Without a commit record, this entry aborts the ticket, so that a delayed decide cannot commit (R47). */
export function resolve(
  { transactions }: ShardState,
  txnId: string,
  ticket: number,
  tx: OverlayBatch,
): Resolution {
  const commit = transactions.commits.get(txnId);
  if (commit !== undefined) return { verdict: commit.verdict, commitMicros: commit.commitMicros };
  transactions.abortThrough(ticket, tx);
  return { verdict: "abort" };
}
