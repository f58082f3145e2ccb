import type { Result } from "../base/errors.ts";
import { badParameter, KvorumError } from "../base/errors.ts";
import type { Entry, Key, Read, Write } from "../base/types.ts";
import { textOf } from "../values/bytes.ts";
import type { Decoding } from "../values/entry.ts";
import type { Request } from "./caller.ts";
import { errorOfProblem, type Problem, Unfinished } from "./failure.ts";
import { bodiesOf, getOperation, type Operation, type OperationResult } from "./operations.ts";
import { freshness, type Space } from "./space.ts";
import { jsonOf, replyOf } from "./transport/http.ts";

/** The server's limit for one batch or transaction. */
export const operationsMax = 1_000;
/** Even as UTF-8, a batch of this length stays below the 1 MiB that proxies accept by default. */
export const batchLengthMax: number = 256 * 1024;
/** The number of keys in the first batch of `getMany`. At 100 kB each, their values fit one response. */
const firstGetsMax = 128;
/** The length of the values for which `getMany` sizes each later batch. */
const valuesLengthTarget = 4 * 1024 * 1024;

/** The result or error of each operation. A failed operation does not affect the others. */
export type BatchResults<Ops extends readonly Operation<unknown>[]> = {
  -readonly [I in keyof Ops]: Ops[I] extends Operation<infer R> ? Result<R> : never;
};

/** Runs independent operations in one request. */
export async function runBatch<const Ops extends readonly Operation<unknown>[]>(
  space: Space,
  operations: Ops,
  options: Omit<Write, "ttl"> & Read = {},
  grouping: Pick<EncodedBatch, "groups" | "routingKey"> = {},
): Promise<BatchResults<Ops>> {
  if (options.idempotencyKey !== undefined && operations.some(({ writes }) => writes))
    throw badParameter(
      "batch: idempotencyKey cannot cover writes that commit separately; use txn, which is atomic",
    );
  const body = JSON.stringify({ ops: await bodiesOf(operations) });
  const items = await sendBatch(space, { ...grouping, operations, body }, options);
  const results = items.map(async (item, i) => {
    if (item.error !== undefined && !isCondition(item.error.code)) return errorOfProblem(item.error);
    try {
      return await operations[i]?.read(item);
    } catch (error) {
      // One invalid value must not hide the results of the other operations, which may be writes.
      if (KvorumError.is(error, "invalid_value")) return error;
      throw error;
    }
  });
  return (await Promise.all(results)) as BatchResults<Ops>;
}

/**
 * Reads any number of keys in batches. The sizes of the values are not known in advance, so those of each
 * response size the next batch. The server rejects a get whose value does not fit, and it is sent again.
 * @param keys - `own` is the key without the prefix, as its entry has it; `whole` includes the prefix
 */
export async function getMany<T>(
  space: Space,
  keys: readonly { readonly own: Key; readonly whole: Key }[],
  decoding: Decoding<T>,
  options: Read,
): Promise<(Entry<T> | null)[]> {
  const entries: (Entry<T> | null)[] = keys.map(() => null);
  const unread = keys.map(({ own, whole }, index) => ({ ...getOperation(own, decoding, whole), index }));
  let countMax = firstGetsMax;
  while (unread.length > 0) {
    const operations = unread.splice(0, countThatFits(unread.slice(0, countMax)));
    const body = JSON.stringify({ ops: await bodiesOf(operations) });
    const items = await sendBatch(space, { operations, body }, options);
    const fitted = items.filter(({ error }) => error?.code !== "request_too_large");
    const reads = operations.map(async (get, i) => {
      const item = items[i] as OperationResult;
      if (item.error === undefined || isCondition(item.error.code)) entries[get.index] = await get.read(item);
      else if (item.error.code === "request_too_large" && fitted.length > 0) unread.push(get);
      else throw errorOfProblem(item.error);
    });
    await Promise.all(reads);
    const meanLength = fitted.reduce((sum, item) => sum + lengthOf(item), 0) / fitted.length;
    countMax = Math.min(Math.ceil(valuesLengthTarget / meanLength), operationsMax);
  }
  return entries;
}

function lengthOf({ value }: OperationResult): number {
  return (typeof value === "object" && value !== null ? value.base64 : `${value}`).length;
}

/** The number of leading gets whose keys fit one request, and at least 1. */
function countThatFits(gets: readonly Operation<unknown>[]): number {
  let length = 0;
  for (const [i, { key }] of gets.entries()) {
    length += key.length;
    if (i > 0 && length > batchLengthMax) return i;
  }
  return gets.length;
}

export interface EncodedBatch extends Pick<Request, "routingKey"> {
  readonly operations: readonly Pick<Operation<unknown>, "key" | "writes">[];
  readonly body: string;
  /** The value of the parameter `groups` (ADR 88). */
  readonly groups?: string | undefined;
}

/**
 * If an operation fails with a retryable error, the whole batch is resent with the same idempotency key, so
 * nothing is applied twice. A batch with several operations on one key is resent only if they are a group,
 * because that could reorder them.
 */
export async function sendBatch(
  space: Space,
  { operations, body, groups, routingKey }: EncodedBatch,
  options: Write & Read,
): Promise<readonly OperationResult[]> {
  const { caller, path } = space;
  const hasDistinctKeys = (): boolean =>
    new Set(operations.map(({ key }) => textOf(key))).size === operations.length;
  const request: Request = {
    method: "POST",
    path: `${path}/batch`,
    routingKey,
    isRouted: Boolean(routingKey),
    batchSize: operations.length,
    query: { ...freshness(options), groups },
    headers: { "content-type": "application/json" },
    body,
    accepts: groups === undefined ? [] : ["bad_parameter"],
    once: operations.some(({ writes }) => writes),
  };
  let last: readonly OperationResult[] | undefined;
  try {
    const all = await caller.open(request, options, async (response, isInDoubt, replacesId) => {
      const reply = await replyOf(response);
      if (reply.status === 400) {
        // An operation is invalid. Without its groups the batch has other records, so it must keep them if
        // any attempt may have been applied (R22).
        if (last === undefined && !isInDoubt()) return undefined;
        throw new Unfinished({
          ...jsonOf<Problem>(reply),
          code: "unavailable",
          status: 503,
          retryable: true,
        });
      }
      const received = jsonOf<{ results: readonly OperationResult[] }>(reply).results;
      // Shards reject the idempotency key of a client with a wrong clock once for each operation. Another key
      // would apply a write twice, so all must have failed (R24).
      const errors = received.filter((_, i) => operations[i]?.writes).map(({ error }) => error);
      const skewed = errors.find((error) => replacesId(error?.code));
      if (skewed && errors.every((error) => error?.code === skewed.code || error?.outcome === "not_applied"))
        throw new Unfinished(skewed);
      const own = caller.mayBeResent(request, reply) ? received.map(inDoubt) : received;
      const results = own.map((result, i) => merged(last?.[i], result));
      last = results;
      const failed = results.find(({ error }) => error?.retryable);
      if (failed?.error && (groups !== undefined || hasDistinctKeys())) throw new Unfinished(failed.error);
      return isInDoubt() ? results.map(inDoubt) : results;
    });
    return all ?? (await sendBatch(space, { operations, body }, options));
  } catch (error) {
    if (last === undefined || !KvorumError.is(error)) throw error;
    // A later attempt may have applied the operations that failed in the last response.
    return error.outcome === "unknown" ? last.map(inDoubt) : last;
  }
}

/** A retryable error describes only its own attempt (R24). */
function merged(earlier: OperationResult | undefined, later: OperationResult): OperationResult {
  if (earlier === undefined || !later.error?.retryable) return later;
  if (!earlier.error?.retryable) return earlier;
  return earlier.error.outcome === "unknown" ? inDoubt(later) : later;
}

function inDoubt(result: OperationResult): OperationResult {
  return result.error?.retryable ? { ...result, error: { ...result.error, outcome: "unknown" } } : result;
}

/** An unmet condition is a result, not an error. */
function isCondition(code: string | undefined): boolean {
  return code === "precondition_failed" || code === "not_found";
}
