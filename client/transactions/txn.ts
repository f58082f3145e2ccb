import { afterPart, KvorumError } from "../base/errors.ts";
import type { Write } from "../base/types.ts";
import type { Query } from "../requests/caller.ts";
import { bodiesOf, type Condition, type Operation, type OperationResult } from "../requests/operations.ts";
import { callJson, type Space } from "../requests/space.ts";
import { escapeKey } from "../values/bytes.ts";

/** A transaction over any keys. It is fastest if they are in one shard, as keys with the same `{tag}` are. */
export interface Transaction<
  Then extends readonly Operation<unknown>[],
  Else extends readonly Operation<unknown>[],
> {
  /** The conditions, created with `when`. `then` runs if all are met, or if there are none. */
  readonly if?: readonly Condition[];
  /** The operations, created with `op`. */
  readonly then?: Then;
  /** The operations that run if a condition is not met. */
  readonly else?: Else;
}

/** The options of a transaction whose caller needs only to know which branch ran. */
export interface WithoutResults extends Omit<Write, "ttl"> {
  /** A transaction over several shards then returns one consensus round sooner. */
  readonly results: false;
}

/** Which branch ran, and the result of each of its operations. */
export type TransactionResult<
  Then extends readonly Operation<unknown>[],
  Else extends readonly Operation<unknown>[],
> =
  | { readonly succeeded: true; readonly results: StepResults<Then> }
  | { readonly succeeded: false; readonly results: StepResults<Else> };

type StepResults<Steps extends readonly Operation<unknown>[]> = {
  -readonly [I in keyof Steps]: Steps[I] extends Operation<infer R> ? R : never;
};

/**
 * @throws KvorumError `contention`, or the error of a failed operation; nothing was applied then.
 * `invalid_value` with the outcome `unknown` means that the transaction was applied, but a codec rejects a
 * value that it read.
 */
export async function runTransaction<
  const Then extends readonly Operation<unknown>[],
  const Else extends readonly Operation<unknown>[],
>(
  space: Space,
  transaction: Transaction<Then, Else>,
  options?: Omit<Write, "ttl">,
): Promise<TransactionResult<Then, Else>> {
  const { then: onTrue = [], else: onFalse = [] } = transaction;
  const { succeeded, results } = await sendTransaction(space, transaction, true, options);
  const steps = succeeded ? onTrue : onFalse;
  const read = await Promise.all(results.map((result, i) => steps[i]?.read(result))).catch(
    (error: unknown) => {
      if (!KvorumError.is(error, "invalid_value") || !steps.some(({ writes }) => writes)) throw error;
      // `not_applied` would invite the caller to repeat the writes (R24).
      throw afterPart(error, "the transaction was applied, but its result is invalid");
    },
  );
  return { succeeded, results: read } as TransactionResult<Then, Else>;
}

type Operations = readonly Operation<unknown>[];

/** The results of this many puts fit into the 128 bytes that a shard keeps of a session's write. */
const sessionResultsMax = 10;

/**
 * @param once - false only if the transaction writes nothing, so that it is safe to repeat
 * @param options - with `isCopy`, the values are stored ones, which may be invalid JSON
 * @param commit - the query of a callback's commit. That needs no results, so a server may respond after the
 *   decide (R87).
 */
export async function sendTransaction(
  space: Space,
  { if: conditions = [], then: onTrue = [], else: onFalse = [] }: Transaction<Operations, Operations>,
  once: boolean,
  options?: Omit<Write, "ttl"> & { readonly isCopy?: boolean },
  commit?: Query,
): Promise<{ readonly succeeded: boolean; readonly results: readonly OperationResult[] }> {
  const { caller, path, scope: view } = space;
  const compared: readonly { readonly key?: unknown }[] = await bodiesOf(conditions);
  const body = JSON.stringify({ if: compared, then: await bodiesOf(onTrue), else: await bodiesOf(onFalse) });
  const headers = {
    "content-type": "application/json",
    ...(options?.isCopy && { "kvorum-copy": "1" }),
    ...(commit && { "kvorum-results": "none" }),
  };
  // The first key is the transaction's home, and conditions come first. A binary one is not worth decoding.
  const first = compared.find(({ key }) => key !== undefined)?.key;
  const routingKey = escapeKey(typeof first === "string" ? first : (onTrue[0]?.key ?? ""));
  const hasLongResult = Math.max(onTrue.length, onFalse.length) > sessionResultsMax;
  const request = {
    path: `${path}/txn`,
    routingKey,
    query: commit,
    headers,
    body,
    once,
    hasLongResult,
    view,
  };
  return callJson(caller, { method: "POST", ...request }, options);
}
