/**
 * Makes commands on several keys atomic, as in Redis, within the limits of a transaction.
 * @module
 */

import { type TxnOp, txnOpsMax, txnReadBytesMax } from "#proto";
import { confirmReads, type Reading } from "#router/routing";
import type { OpResult } from "./command.ts";
import { ReplyError } from "./reply.ts";

export const tooLargeToBeAtomic: ReplyError = new ReplyError(
  `ERR a command on several keys is atomic, and so limited to ${txnOpsMax} keys and ${txnReadBytesMax} bytes: divide it, or pipeline one command for each key`,
);

/** Whether the operations are within the limits of one transaction. */
export function fitsTransaction(ops: readonly TxnOp[], outcomes: readonly OpResult[] = []): boolean {
  if (ops.length > txnOpsMax) return false;
  let bytes = 0;
  for (const op of ops) bytes += op.key.length + ("value" in op ? op.value.length : 0);
  for (const outcome of outcomes) bytes += outcome.kind === "found" ? outcome.stored.value.length : 0;
  return bytes <= txnReadBytesMax;
}

interface Confirmation {
  readonly gets: readonly TxnOp[];
  /** One for each of `gets`. */
  readonly first: readonly OpResult[];
  readonly valueBytesMax: number;
  read(get: TxnOp, done: (outcome: OpResult) => void): void;
}

/**
 * Checks by a second round of reads that the first has seen one state (R88). If the values exceed a
 * transaction, only as many are read at once as one could hold (R41).
 */
export function confirmGets(
  { gets, first, read, valueBytesMax }: Confirmation,
  done: (areCurrent: boolean) => void,
): void {
  const readings = new Map<TxnOp, Reading>();
  for (const [at, get] of gets.entries()) {
    const reading = readingOf(first[at]);
    if (reading !== undefined) readings.set(get, reading);
  }
  let free = fitsTransaction(gets, first) ? gets.length : Math.ceil(txnReadBytesMax / valueBytesMax);
  const waiting: Parameters<typeof start>[] = [];
  function start(get: TxnOp, report: (reading: Reading | undefined) => void): void {
    if (free === 0) return void waiting.push([get, report]);
    free -= 1;
    read(get, (outcome) => {
      free += 1;
      report(readingOf(outcome));
      const next = waiting.pop();
      if (next !== undefined) start(...next);
    });
  }
  confirmReads(readings, start, (areCurrent) => {
    waiting.length = 0;
    done(areCurrent);
  });
}

/** @returns undefined if the read has failed */
function readingOf(outcome: OpResult | undefined): Reading | undefined {
  return outcome?.kind === "found" || outcome?.kind === "absent" ? outcome : undefined;
}
