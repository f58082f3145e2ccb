import type { Verdict } from "../linearizability.ts";
import { appliedOps, type StoreOperation } from "../store/history.ts";
import { checkSerializable } from "../store/serializability.ts";
import { Violation } from "../violation.ts";

/** Each state of the search has a copy of the keys, so this bounds its memory. */
const cellsMax = 5_000_000;
const statesMax = 100_000;

/**
 * Checks that users' transactions are strictly serializable. An application's history can have any size and
 * shape, so one that is too large to decide is not an error.
 */
export function checkTransactions(operations: readonly StoreOperation[]): void {
  const keys = new Set(operations.flatMap(appliedOps).map(({ op }) => op.key));
  const verdict = checkSerializable(operations, {
    statesMax: Math.min(statesMax, cellsMax / (keys.size + 1)),
  });
  if (!verdict.ok && !verdict.undecided) throw violationOf(verdict);
}

export function violationOf({ undecided, why, around }: Extract<Verdict, { ok: false }>): Violation {
  const lines = around.map((line) => `\n    ${line}`).join("");
  return new Violation("strictly serializable history", `${undecided ? "undecided: " : ""}${why}${lines}`);
}
