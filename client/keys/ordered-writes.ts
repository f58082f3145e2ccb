/**
 * Sends a write after the earlier ones of its keys (R122). Plain writes that wait for one key are sent
 * together, so a busy key is not limited to one write for each round trip.
 * @module
 */
import { ignore } from "../arguments/check.ts";
import { KvorumError, timeoutError } from "../base/errors.ts";
import type { Call } from "../base/types.ts";
import { atMost, timedOut } from "../base/within.ts";
import { runBatch } from "../requests/batch.ts";
import { Deadline } from "../requests/deadline.ts";
import type { Operation } from "../requests/operations.ts";
import type { Space } from "../requests/space.ts";
import { idOf } from "../transactions/located.ts";
import { OutsideWrites } from "../transactions/outside-writes.ts";
import { escapeKey } from "../values/bytes.ts";
import { queueTimeoutError, WriteEntry } from "./write-order.ts";

/** The options that an operation of a batch can have. Any other belongs to a request of its own. */
const batchOptions = new Set(["ttl", "keepTtl", "ifAbsent", "ifRevision"]);

/** A write of a `WriteBatch` overruns its timeout by up to this, and so needs no timer of its own. */
const toleranceMs = 50;

/** A write as an operation, and the size of its key and value. */
export interface Offer<R> {
  readonly write: Operation<R>;
  readonly bytes: number;
}

/** A whole key. An operation fits this type. */
interface WrittenKey extends Pick<Operation<unknown>, "key"> {
  /** `inKeyspace` adds it to an operation. Default: the keyspace of the call. */
  readonly keyspace?: string;
}

/** A write that waits, as a `WriteBatch` needs it. */
export interface Waiting {
  readonly operation: Operation<unknown>;
  readonly deadline: Deadline;
  readonly sendAlone: () => Promise<unknown>;
}

export interface OrderedWrite<R, Options> {
  readonly keys: readonly WrittenKey[];
  /** Consecutive writes of one kind do not wait for each other. */
  readonly kind?: "increment" | "request";
  /** Sends the write alone. */
  readonly send: (options: Options) => Promise<R>;
  /** These two are called only if the write must wait. */
  readonly onWait?: () => void;
  readonly offer?: () => Offer<R> | Promise<Offer<R>>;
}

/**
 * Joins the queues of the keys.
 * @throws KvorumError `bad_parameter` inside the callback of a transaction or update (R67)
 */
export function enqueue(
  space: Pick<Space, "caller" | "keyspace" | "isUnordered">,
  keys: readonly WrittenKey[],
  kind?: string,
): WriteEntry<Waiting> {
  const { caller, isUnordered } = space;
  const ids = isUnordered ? [] : keys.map(({ keyspace = space.keyspace, key }) => idOf({ keyspace, key }));
  if (ids.length > 0) OutsideWrites.check(caller);
  return new WriteEntry(caller, ids.length <= 1 ? ids : new Set(ids), kind);
}

/** @throws KvorumError `timeout` if the earlier writes take the whole timeout; or what the write throws */
export async function inOrder<R, Options extends Call>(
  space: Space,
  options: Options,
  { keys, kind, send, onWait, offer }: OrderedWrite<R, Options>,
): Promise<R> {
  const entry = enqueue(space, keys, kind);
  try {
    if (!entry.mustWait) return await send(options);
    onWait?.();
    const deadline = new Deadline(space.caller, options);
    const sendAlone = (): Promise<R> => send({ ...options, ...deadline.call() });
    if (offer && Object.keys(options).every((name) => batchOptions.has(name))) {
      // `send` reports a value that cannot be encoded.
      const own = await Promise.resolve().then(offer).catch(ignore);
      if (own) entry.offer = { write: { operation: own.write, deadline, sendAlone }, bytes: own.bytes };
    }
    await entry.wait(deadline.leftMs, options);
    if (entry.taken === undefined) return await sendAlone();
    const { batch, index } = entry.taken;
    batch.results ??= sendBatch(space, batch.writes);
    const result = batch.results[index] as Promise<R>;
    // The request has the time of the last write, which also keeps the later ones waiting until it ends.
    const isOlder = deadline.leftMs < (batch.writes.at(-1)?.deadline.leftMs ?? 0) - toleranceMs;
    if (!isOlder) return await result;
    const settled = await atMost(space.caller.seams, deadline.leftMs, undefined, () => result);
    if (settled === timedOut) throw timeoutError("the request timed out", "unknown");
    return settled;
  } finally {
    entry.leave();
  }
}

/**
 * Sends the writes as one group of a batch (ADR 88). The server may reject a group as a whole, either in each
 * result or in its status, as a full keyspace does for one put among deletes. The writes are then sent one by
 * one, in their order.
 * @returns the result of each write
 */
function sendBatch(space: Space, writes: readonly Waiting[]): readonly Promise<unknown>[] {
  const operations = writes.map(({ operation }) => operation);
  const call = { timeout: writes.at(-1)?.deadline.call().timeout };
  const grouping = { groups: `${writes.length}`, routingKey: escapeKey(operations[0]?.key ?? "") };
  const together = space.caller.tracer
    .untraced(() => runBatch(space, operations, call, grouping))
    .catch((error: unknown) => (isRejection(error) ? [error] : Promise.reject(error)))
    .then((results) => (results.every(isRejection) ? undefined : results));
  let earlier: Promise<unknown> = together;
  return writes.map(({ deadline, sendAlone }, index) => {
    const previous = earlier;
    const result = together.then(async (results) => {
      if (KvorumError.is(results?.[index])) throw results[index];
      if (results !== undefined) return results[index];
      await previous;
      if (deadline.leftMs <= 0) throw queueTimeoutError();
      return await sendAlone();
    });
    earlier = result.catch(ignore);
    return result;
  });
}

function isRejection(result: unknown): boolean {
  return KvorumError.is(result) && result.outcome === "not_applied" && !result.retryable;
}
