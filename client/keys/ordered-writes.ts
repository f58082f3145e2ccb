/**
 * Sends a write in its turn (R122). Plain writes that wait for one key are sent together, so a busy key is
 * not limited to one write for each round trip.
 * @module
 */
import { ignore } from "../arguments/check.ts";
import { KvorumError, timeoutError } from "../base/errors.ts";
import type { Call } from "../base/types.ts";
import { timedOut, within } from "../base/within.ts";
import { runBatch } from "../requests/batch.ts";
import { Deadline } from "../requests/deadline.ts";
import type { Operation } from "../requests/operations.ts";
import type { Space } from "../requests/space.ts";
import { idOf } from "../transactions/commit-slots.ts";
import { OutsideWrites } from "../transactions/outside-writes.ts";
import { escapeKey } from "../values/bytes.ts";
import { QueueEntry } from "./write-order.ts";

/** The options that an operation of a batch can have. Any other belongs to a request of its own. */
const seriesOptions = new Set(["ttl", "keepTtl", "ifAbsent", "ifRevision"]);

/** A write of a series overruns its timeout by up to this, and so needs no timer of its own. */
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

/** A write that waits, as a series needs it. */
export interface Waiting {
  readonly operation: Operation<unknown>;
  readonly deadline: Deadline;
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

/** A callback takes no turn for a key that it has read, because the `update` that runs it may have that. */
export function enqueue(space: Space, keys: readonly WrittenKey[], kind?: string): QueueEntry<Waiting> {
  const { caller, isUnordered } = space;
  const ids = isUnordered ? [] : keys.map(({ keyspace = space.keyspace, key }) => idOf({ keyspace, key }));
  const read = OutsideWrites.keysReadBy(caller);
  if (ids.length <= 1 && read.length === 0) return new QueueEntry(caller, ids, kind);
  const distinct = new Set(ids);
  for (const key of read) distinct.delete(idOf(key));
  return new QueueEntry(caller, distinct, kind);
}

/** @throws KvorumError `timeout` if the earlier writes take the whole timeout; or what the write throws */
export async function inOrder<R, Options extends Call>(
  space: Space,
  options: Options,
  { keys, kind, send, onWait, offer }: OrderedWrite<R, Options>,
): Promise<R> {
  const turn = enqueue(space, keys, kind);
  try {
    if (!turn.mustWait) return await send(options);
    onWait?.();
    const deadline = new Deadline(space.caller, options);
    if (offer && Object.keys(options).every((name) => seriesOptions.has(name))) {
      // `send` reports a value that cannot be encoded.
      const own = await Promise.resolve().then(offer).catch(ignore);
      if (own) turn.offer = { write: { operation: own.write, deadline }, bytes: own.bytes };
    }
    await turn.wait(deadline.leftMs, options);
    const sendAlone = (): Promise<R> => send({ ...options, ...deadline.call() });
    if (turn.taken === undefined) return await sendAlone();
    const { series, index } = turn.taken;
    const sent = series.results ?? sendSeries(space, series.writes);
    series.results = sent;
    // The request has the time of the last write, which also keeps the later ones waiting until it ends.
    const isOlder = deadline.leftMs < (series.writes.at(-1)?.deadline.leftMs ?? 0) - toleranceMs;
    const results = await (isOlder
      ? within(space.caller.seams, deadline.leftMs, undefined, () => sent).catch(inDoubt)
      : sent);
    if (KvorumError.is(results?.[index])) throw results[index];
    if (results !== undefined) return results[index] as R;
    const alone = (series.lastAlone ?? Promise.resolve()).then(sendAlone);
    series.lastAlone = alone.then(ignore, ignore);
    return await alone;
  } finally {
    turn.leave();
  }
}

/**
 * Sends the writes as one group of a batch (ADR 88).
 * @returns the result or the error of each; undefined if the group was rejected as a whole, as a full
 *   keyspace does for one put among deletes
 */
async function sendSeries(
  space: Space,
  waiting: readonly Waiting[],
): Promise<readonly unknown[] | undefined> {
  const writes = waiting.map(({ operation }) => operation);
  const call = { timeout: waiting.at(-1)?.deadline.call().timeout };
  const grouping = { groups: `${writes.length}`, routingKey: escapeKey(writes[0]?.key ?? "") };
  const results = await space.caller.tracer.untraced(() => runBatch(space, writes, call, grouping));
  const isRejected = (result: unknown): boolean =>
    KvorumError.is(result) && result.outcome === "not_applied" && !result.retryable;
  return results.every(isRejected) ? undefined : results;
}

function inDoubt(error: unknown): never {
  throw error === timedOut ? timeoutError("the request timed out", "unknown") : error;
}
