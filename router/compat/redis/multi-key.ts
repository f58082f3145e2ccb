/** Makes commands on several keys atomic, as in Redis, within the limits of a transaction. @module */

import { type TxnOp, txnOpsMax, txnReadBytesMax } from "#proto";
import type { OpResult } from "./command.ts";

/** Whether the operations are several, and within the limits of one transaction. */
export function fitsTransaction(ops: readonly TxnOp[], outcomes: readonly OpResult[] = []): boolean {
  if (ops.length < 2 || ops.length > txnOpsMax) return false;
  let bytes = 0;
  for (const op of ops) bytes += op.key.length + ("value" in op ? op.value.length : 0);
  for (const outcome of outcomes) bytes += outcome.kind === "found" ? outcome.stored.value.length : 0;
  return bytes <= txnReadBytesMax;
}

/**
 * Checks by reading again that independent reads saw one state. That costs far less than a transaction, which
 * writes to the log of every shard. Revisions never repeat, so a key that has its first revision has had it
 * all the time. The absent keys are read first, so each was absent at a moment when all the others had their
 * values.
 * @param first - the outcome of each of `gets`
 */
export function confirmReads(
  gets: readonly TxnOp[],
  first: readonly OpResult[],
  read: (get: TxnOp, done: (outcome: OpResult) => void) => void,
  done: (areCurrent: boolean) => void,
): void {
  const round = (kind: "absent" | "found", next: () => void): void => {
    const chosen = [...gets.entries()].filter(([i]) => first[i]?.kind === kind);
    let open = chosen.length;
    let areCurrent = true;
    if (open === 0) next();
    for (const [i, get] of chosen) {
      read(get, (outcome) => {
        areCurrent &&= revisionOf(outcome) === revisionOf(first[i]);
        open -= 1;
        if (open > 0) return;
        if (areCurrent) next();
        else done(false);
      });
    }
  };
  round("absent", () => round("found", () => done(true)));
}

function revisionOf(outcome: OpResult | undefined): number | undefined {
  if (outcome?.kind === "found") return outcome.stored.revision;
  return outcome?.kind === "absent" ? 0 : undefined;
}
