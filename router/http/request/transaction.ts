import { emptyTxn, isName, keyBytesMax, type TxnCompare, type TxnOp, txnOpsMax } from "#proto";
import { type InKeyspace, leaseCondition, type RangeCount, type TxnRequest } from "#router/routing";
import { Problem } from "../api/problem.ts";
import { authorise, authoriseRange, type Permissions, permissionsWithin } from "../auth/access.ts";
import { textIn } from "./byte-values.ts";
import { rangeOf } from "./key-range.ts";
import { isObject, OperationFields } from "./operation-fields.ts";
import { type OperationRules, readOperation } from "./operations.ts";

const parts = ["if", "then", "else"];
const compareKinds = ["revision", "value", "exists"] as const;
const compareFields = ["key", ...compareKinds, "keyspace"];
const countFields = ["prefix", "start", "end", "count", "keyspace"];

/**
 * Parses the body of `POST /v1/txn`, and checks the token for every key and range.
 * @param rules - for the keyspace of the path
 * @param permissions - the token's own permissions, for other keyspaces
 * @throws Problem if any part is invalid or not allowed
 */
export function readTransaction(value: unknown, rules: OperationRules, permissions: Permissions): TxnRequest {
  if (!isObject(value) || !Object.keys(value).every((name) => parts.includes(name)))
    throw new Problem("bad_request", 'the body must be {"if":[…],"then":[…],"else":[…]}');
  const [conditions = [], thenOps = [], elseOps = []] = parts.map((name) => listIn(value, name));
  // Some languages encode an empty list as null. With an `else`, conditions were meant.
  if (value["if"] === null && elseOps.length > 0)
    throw new Problem("bad_request", "if must be an array in a transaction with else");
  const length = conditions.length + thenOps.length + elseOps.length;
  if (length === 0 || length > txnOpsMax) {
    throw new Problem(
      "bad_request",
      `a transaction must have 1 to ${txnOpsMax} conditions and operations, not ${length}`,
    );
  }
  const located = <T>(fields: unknown, read: (rules: OperationRules) => T): T | InKeyspace<T> => {
    const keyspace = keyspaceIn(fields);
    if (keyspace === undefined) return read(rules);
    return { ...read({ ...rules, permissions: permissionsWithin(permissions, keyspace) }), keyspace };
  };
  const compares: InKeyspace<TxnCompare>[] = [];
  const counts: InKeyspace<RangeCount>[] = [];
  for (const [i, condition] of conditions.entries()) {
    within("if", i, () =>
      isCount(condition)
        ? counts.push(located(condition, (own) => readCount(condition, own)))
        : compares.push(
            readLeaseCondition(condition) ?? located(condition, (own) => readCompare(condition, own)),
          ),
    );
  }
  const branch = (name: string, ops: readonly unknown[]): InKeyspace<TxnOp>[] =>
    ops.map((op, i) =>
      within(name, i, () =>
        located(isObject(op) ? Object.values(op)[0] : undefined, (own) => readOp(op, own)),
      ),
    );
  const txn = { ...emptyTxn, if: compares, then: branch("then", thenOps), else: branch("else", elseOps) };
  return counts.length === 0 ? txn : { ...txn, counts };
}

function listIn(value: Readonly<Record<string, unknown>>, name: string): readonly unknown[] {
  const list = value[name] ?? [];
  if (Array.isArray(list)) return list;
  throw new Problem("bad_request", `${name} must be an array`);
}

/** Runs `read`, and prefixes any `Problem` with the position in the transaction. */
export function within<T>(part: string, index: number, read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    const fields = part === "then" || part === "else" ? { op: index } : {};
    throw new Problem(error.code, `${part}[${index}]: ${error.message}`, { ...error.more, fields });
  }
}

/** @throws Problem */
export function keyspaceIn(fields: unknown): string | undefined {
  const given = isObject(fields) ? fields["keyspace"] : undefined;
  if (given === undefined) return undefined;
  const name = textIn(given);
  if (name === undefined) throw new Problem("bad_parameter", 'field "keyspace": must be text');
  if (isName(name)) return name;
  throw new Problem("no_such_keyspace", `${JSON.stringify(name.slice(0, 128))} is not a valid keyspace name`);
}

/** @throws Problem */
function readOp(value: unknown, rules: OperationRules): TxnOp {
  const { op } = readOperation(value, "an operation", rules, true);
  if (op instanceof Problem) throw op;
  return op;
}

/** @throws Problem */
function readCompare(value: unknown, { permissions }: OperationRules): TxnCompare {
  const fields = new OperationFields(value, compareFields);
  const key = fields.key();
  authorise(permissions, "read", key);
  const [kind, ...others] = compareKinds.filter((name) => fields.has(name));
  if (kind === undefined || others.length > 0) {
    throw new Problem(
      "bad_request",
      `a condition must have a key and exactly one of ${compareKinds.join(", ")}`,
    );
  }
  if (kind === "revision") return { kind, key, revision: fields.integer(kind) };
  return kind === "value"
    ? { kind, key, value: fields.bytes(kind) }
    : { kind, key, exists: fields.boolean(kind) };
}

/**
 * Needs no access to a key: the lease's id is the permission.
 * @returns undefined for other conditions
 */
function readLeaseCondition(condition: unknown): InKeyspace<TxnCompare> | undefined {
  if (!isObject(condition) || !("lease" in condition)) return undefined;
  return leaseCondition(new OperationFields(condition, ["lease"]).lease());
}

function isCount(condition: unknown): boolean {
  return isObject(condition) && ["count", "prefix", "start", "end"].some((name) => name in condition);
}

/**
 * As in a scan, a missing or empty bound is unbounded.
 * @throws Problem
 */
function readCount(value: unknown, { permissions }: OperationRules): RangeCount {
  const fields = new OperationFields(value, countFields);
  const bound = (name: string): Uint8Array => {
    const bytes = fields.bytes(name);
    // The first key after the longest one has one more byte.
    const bytesMax = name === "end" ? keyBytesMax + 1 : keyBytesMax;
    if (bytes.length <= bytesMax) return bytes;
    throw new Problem("key_too_large", `${name} has ${bytes.length} bytes; the limit is ${bytesMax}`);
  };
  const { start, end } = rangeOf((name) => fields.has(name), bound);
  authoriseRange(permissions, "read", { start, end });
  return { start, end, count: fields.integer("count") };
}
