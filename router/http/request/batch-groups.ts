import { equalBytes, hasLease, latin1Of, type TxnOp } from "#proto";
import { commandOpsMax } from "#router/routing";
import { Problem } from "../api/problem.ts";
import type { Operation } from "./operations.ts";
import { badParameter } from "./query.ts";

/** The limit on the keys and values of a group of several operations (R13). */
const groupBytesMax = 1024 * 1024;

/** Consecutive operations of a batch that share a command and an idempotency record (ADR 88). */
export interface BatchGroup {
  /** The position of the first operation in the batch. */
  readonly start: number;
  readonly ops: readonly TxnOp[];
}

/** @returns undefined unless all operations can share commands */
export function bulkOpsOf(operations: readonly Operation[]): readonly TxnOp[] | undefined {
  const ops: TxnOp[] = [];
  const keys = new Set<string>();
  for (const { op } of operations) {
    if (op instanceof Problem || (op.kind !== "put" && op.kind !== "delete") || hasLease(op))
      return undefined;
    ops.push(op);
    keys.add(latin1Of(op.key));
  }
  return keys.size === ops.length && ops.length > 0 ? ops : undefined;
}

/** @returns undefined unless all operations are writes of one key, which a command applies in order (R122) */
function seriesOf(operations: readonly Operation[]): readonly TxnOp[] | undefined {
  const ops: TxnOp[] = [];
  for (const { op } of operations) {
    if (op instanceof Problem || op.kind === "get" || hasLease(op)) return undefined;
    if (!equalBytes(op.key, ops[0]?.key ?? op.key)) return undefined;
    ops.push(op);
  }
  return ops;
}

/**
 * Divides a batch as its parameter `groups` says. One invalid operation rejects the request: validity depends
 * on tokens and settings, and a group must be the same in every attempt (R22).
 * @throws Problem bad_parameter
 */
export function readGroups(text: string, operations: readonly Operation[]): readonly BatchGroup[] {
  const sizes = text.split(".").map((size) => (/^\d+$/.test(size) ? Number(size) : 0));
  if (sizes.some((size) => size < 1 || size > commandOpsMax))
    throw badParameter("groups", `must be sizes from 1 to ${commandOpsMax}, separated by dots`);
  if (sizes.reduce((sum, size) => sum + size) !== operations.length)
    throw badParameter("groups", `the sizes must add up to the ${operations.length} operations`);
  for (const [i, { op }] of operations.entries())
    if (op instanceof Problem) throw badParameter("groups", `ops[${i}] is invalid: ${op.message}`);
  const series = sizes.length === 1 ? seriesOf(operations) : undefined;
  const all = series ?? bulkOpsOf(operations);
  if (all === undefined)
    throw badParameter(
      "groups",
      "needs puts without a lease, or deletes, each of a different key; or one group of writes of one key",
    );
  const groups: BatchGroup[] = [];
  let start = 0;
  for (const size of sizes) {
    const ops = all.slice(start, start + size);
    // A full keyspace rejects a whole command that has a put, and must still accept deletes.
    if (series === undefined && ops.some(({ kind }) => kind !== ops[0]?.kind))
      throw badParameter("groups", "a group has only puts or only deletes");
    const bytes = ops.reduce((sum, op) => sum + op.key.length + (op.kind === "put" ? op.value.length : 0), 0);
    if (size > 1 && bytes > groupBytesMax)
      throw badParameter("groups", `a group can have at most ${groupBytesMax} bytes of keys and values`);
    groups.push({ start, ops });
    start += size;
  }
  return groups;
}
