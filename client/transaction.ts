import { KvorumError } from "./errors.ts";
import { bodiesOf, type Condition, type Operation, type OperationResult } from "./operations.ts";
import { callJson, type Space } from "./space.ts";
import type { Write } from "./types.ts";

/** All keys of a transaction must be in one shard. Keys that contain the same `{tag}` always are. */
export interface Transaction<
  Then extends readonly Operation<unknown>[],
  Else extends readonly Operation<unknown>[],
> {
  /** Created with `when`. `then` runs if all are met, or if there are none. */
  readonly if?: readonly Condition[];
  /** Created with `op`. */
  readonly then?: Then;
  readonly else?: Else;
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
 * @throws KvorumError `cross_shard`, or the error of a failed operation; nothing was applied then. `invalid_value` with
 * the outcome `unknown` means that the transaction was applied, but a codec rejects a value that it read.
 */
export async function runTransaction<
  const Then extends readonly Operation<unknown>[],
  const Else extends readonly Operation<unknown>[],
>(
  { caller, path }: Space,
  transaction: Transaction<Then, Else>,
  options?: Omit<Write, "ttl">,
): Promise<TransactionResult<Then, Else>> {
  const { if: conditions = [], then: onTrue = [], else: onFalse = [] } = transaction;
  const body = {
    if: await bodiesOf(conditions),
    then: await bodiesOf(onTrue),
    else: await bodiesOf(onFalse),
  };
  const { succeeded, results } = await callJson<{ succeeded: boolean; results: OperationResult[] }>(
    caller,
    {
      method: "POST",
      path: `${path}/txn`,
      headers: { "content-type": "application/json" },
      body: JSON.stringify(body),
      once: true,
    },
    options,
  );
  const steps = succeeded ? onTrue : onFalse;
  const read = await Promise.all(results.map((result, i) => steps[i]?.read(result))).catch(
    (error: unknown) => {
      if (!KvorumError.is(error, "invalid_value") || !steps.some(({ writes }) => writes)) throw error;
      // `not_applied` would invite the caller to repeat the writes (R24).
      const message = `the transaction was applied, but its result is invalid: ${error.message}`;
      throw new KvorumError(error.code, message, { ...error, outcome: "unknown", cause: error });
    },
  );
  return { succeeded, results: read } as TransactionResult<Then, Else>;
}
