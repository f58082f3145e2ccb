import { textOf } from "./bytes.ts";
import type { Request } from "./caller.ts";
import type { Decoding } from "./entry.ts";
import type { Result } from "./errors.ts";
import { KvorumError } from "./errors.ts";
import { errorOfProblem, Unfinished } from "./failure.ts";
import { bodiesOf, getOperation, type Operation, type OperationResult } from "./operations.ts";
import { freshness, type Space } from "./space.ts";
import type { Entry, Key, Read, Write } from "./types.ts";

/** Servers take no more in one request. */
const operationsMax = 1_000;

/** What comes of each operation; one that fails does not keep the others from being done. */
export type BatchResults<Ops extends readonly Operation<unknown>[]> = {
  -readonly [I in keyof Ops]: Ops[I] extends Operation<infer R> ? Result<R> : never;
};

/** Has operations done, each on its own. */
export async function runBatch<const Ops extends readonly Operation<unknown>[]>(
  space: Space,
  operations: Ops,
  options: Omit<Write, "ttl"> & Read = {},
): Promise<BatchResults<Ops>> {
  const answers = await send(space, operations, options);
  const results = answers.map(async (answer, i) => {
    if (answer.error !== undefined && !isCondition(answer.error.code)) return errorOfProblem(answer.error);
    try {
      return await operations[i]?.read(answer);
    } catch (error) {
      // One invalid value must not hide the results of the other operations, which may be writes.
      if (KvorumError.is(error, "invalid_value")) return error;
      throw error;
    }
  });
  return (await Promise.all(results)) as BatchResults<Ops>;
}

/** @param prefix - which the keys of the entries lack */
export async function getMany<T>(
  space: Space,
  keys: readonly { readonly own: Key; readonly whole: Key }[],
  decoding: Decoding<T>,
  options: Read,
): Promise<(Entry<T> | null)[]> {
  const entries: (Entry<T> | null)[] = [];
  for (let at = 0; at < keys.length; at += operationsMax) {
    const part = keys.slice(at, at + operationsMax);
    const gets = part.map(({ own, whole }) => getOperation(own, decoding, whole));
    for (const result of await runBatch(space, gets, options)) {
      if (result instanceof KvorumError) throw result;
      entries.push(result);
    }
  }
  return entries;
}

/**
 * Operations that failed for the moment are sent again, with all others and under the same id, so that nothing is done
 * twice. Not where several are on one key: a repeat would upset their order.
 */
async function send(
  { caller, path }: Space,
  operations: readonly Operation<unknown>[],
  options: Write & Read,
): Promise<readonly OperationResult[]> {
  const keys = new Set(operations.map(({ key }) => textOf(key)));
  const request: Request = {
    method: "POST",
    path: `${path}/batch`,
    query: freshness(options.consistency),
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ ops: await bodiesOf(operations) }),
    once: operations.some(({ writes }) => writes),
  };
  let last: readonly OperationResult[] | undefined;
  try {
    return await caller.open(request, options, async (answer) => {
      const { results } = (await answer.json()) as { results: readonly OperationResult[] };
      last = results;
      const failed = results.find(({ error }) => error?.retryable);
      if (failed?.error && keys.size === operations.length) throw new Unfinished(failed.error);
      return results;
    });
  } catch (error) {
    if (last === undefined || !KvorumError.is(error)) throw error;
    // What was sent again since then may have been done after all.
    return error.outcome === "unknown" ? last.map(inDoubt) : last;
  }
}

function inDoubt(result: OperationResult): OperationResult {
  return result.error?.retryable ? { ...result, error: { ...result.error, outcome: "unknown" } } : result;
}

/** Lost conditions are answers. */
function isCondition(code: string | undefined): boolean {
  return code === "precondition_failed" || code === "not_found";
}
