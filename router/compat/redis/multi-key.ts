/** Makes commands on several keys atomic, as in Redis, within the limits of a transaction. @module */

import { type TxnOp, txnOpsMax, txnReadBytesMax } from "#proto";
import { isUnchanged, type Reading } from "#router/routing";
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
 * writes to the log of every shard. An absent key is unchanged only if its whole shard is (R88). The only
 * absent key is exempt: it is read again before the others, so it was absent while they all had their values.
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
    const isOnlyAbsent = kind === "absent" && chosen.length === 1;
    if (open === 0) next();
    for (const [i, get] of chosen) {
      read(get, (outcome) => {
        const before = first[i];
        areCurrent &&= isOnlyAbsent
          ? outcome.kind === "absent"
          : isReading(before) && isReading(outcome) && isUnchanged(before, outcome);
        open -= 1;
        if (open > 0) return;
        if (areCurrent) next();
        else done(false);
      });
    }
  };
  round("absent", () => round("found", () => done(true)));
}

function isReading(outcome: OpResult | undefined): outcome is OpResult & Reading {
  return outcome?.kind === "found" || outcome?.kind === "absent";
}
