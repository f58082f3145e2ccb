/**
 * Continues a transaction in independent mode whose shard has run only its first operations, because they
 * have loaded a slice's worth of stored values (R115).
 * @module
 */
import { type TxnOp, type TxnOpResult, txnReadBytesMax } from "#proto";
import type { Failure, TxnOutcome } from "../../core/outcome.ts";
import type { Procedure } from "../../core/procedure.ts";
import type { TxnIntent } from "../../core/txn.ts";
import { derivedIdempotencyKey, idempotencyKeyIn } from "../../core/write-identity.ts";

export type Applied = Extract<TxnOutcome, { kind: "applied" }>;

/**
 * Runs the remaining operations in order. Each command has an idempotency key that derives from the positions
 * of its operations. Only recorded responses decide those, so a retry sends the same commands (R22).
 * @param execute - runs one command
 */
export function* continueSlices(
  intent: TxnIntent,
  first: Applied,
  execute: (intent: TxnIntent) => Procedure<TxnOutcome>,
): Procedure<TxnOutcome> {
  const ops = intent.txn.then;
  const requestId = idempotencyKeyIn(intent);
  let results = first.results;
  let { attempts, replayed } = first;
  // A command has at most twice the operations of the last slice, because the shard fetches the rows of all
  // its operations, even of those that it does not run.
  let opsMax = 2 * results.length;
  while (results.length < ops.length) {
    const start = results.length;
    const end = Math.min(start + opsMax, ops.length);
    const id = requestId && derivedIdempotencyKey(requestId, Buffer.from(`slice ${start} ${end}`));
    const txn = { ...intent.txn, then: ops.slice(start, end) };
    const outcome = yield* execute({ ...intent, txn, id, client: undefined, spansShards: false });
    attempts += outcome.attempts;
    if (outcome.kind === "failed" && outcome.code === "cross_shard" && end - start > 1) {
      // A split has separated the keys.
      opsMax = Math.ceil((end - start) / 2);
      continue;
    }
    if (outcome.kind !== "applied") return interrupted({ ...outcome, attempts }, start, ops);
    results = withinReadLimit([...results, ...outcome.results]);
    replayed &&= outcome.replayed;
    opsMax = 2 * outcome.results.length;
  }
  return { ...first, results, attempts, replayed };
}

/** The failure of a request after its first slice. It is partly applied, so its outcome is unknown (R24). */
function interrupted(outcome: TxnOutcome, applied: number, ops: readonly TxnOp[]): Failure {
  const { shard, servedBy, attempts } = outcome;
  const cause = outcome.kind === "failed" ? outcome.detail : "the shard has aborted them";
  const detail = `${applied} of ${ops.length} operations have run, and the others may not have: ${cause}`;
  return { kind: "failed", code: "timeout", detail, outcome: "unknown", shard, servedBy, attempts };
}

/** A shard limits the values that one command returns. The same limit holds for all commands together. */
function withinReadLimit(results: readonly TxnOpResult[]): readonly TxnOpResult[] {
  let bytes = 0;
  return results.map((result) => {
    if (result.kind !== "found") return result;
    const { value, revision } = result.stored;
    bytes += value.length;
    return bytes > txnReadBytesMax ? { kind: "rejected", reason: "request_too_large", revision } : result;
  });
}
