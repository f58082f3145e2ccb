import { equalBytes } from "../codec/bytes.ts";
import type { StoredValue } from "../keys/value-row.ts";
import type { TxnCompare } from "./txn.ts";

/** A condition that depends only on the value of its key. */
export type ValueCompare = Exclude<TxnCompare, { kind: "unmodified" }>;

/** Evaluates a condition. Apply and the router's read-only transactions must agree on it (R88). */
export function compareHolds(compare: ValueCompare, current: StoredValue | undefined): boolean {
  switch (compare.kind) {
    case "revision":
      return (current?.revision ?? 0) === compare.revision;
    case "value":
      return current !== undefined && equalBytes(current.value, compare.value);
    case "exists":
      return (current !== undefined) === compare.exists;
    default:
      return current?.lease !== compare.lease;
  }
}
