/**
 * Sends a write in its turn (R122). Plain writes that wait for one key are sent together, so a busy key is
 * not limited to one write for each round trip.
 * @module
 */
import { ignore } from "./arguments/check.ts";
import { KvorumError } from "./base/errors.ts";
import type { Call, Key } from "./base/types.ts";
import { idOf } from "./callbacks/commit-slots.ts";
import { Deadline } from "./callbacks/deadline.ts";
import { OutsideWrites } from "./callbacks/outside-writes.ts";
import type { Space } from "./calls/space.ts";
import { Turn } from "./calls/write-order.ts";
import { runBatch } from "./operations/batch.ts";
import type { Operation } from "./operations/operations.ts";
import { escapeKey } from "./values/bytes.ts";

/** The options that an operation of a batch can have. Any other belongs to a request of its own. */
const seriesOptions = new Set(["ttl", "keepTtl", "ifAbsent", "ifRevision"]);

/** A write as an operation, and the size of its key and value. */
export interface Offer<R> {
  readonly write: Operation<R>;
  readonly bytes: number;
}

export interface OrderedWrite<R, Options> {
  /** Whole keys. */
  readonly keys: readonly Key[];
  /** Consecutive writes of one kind do not wait for each other. */
  readonly kind?: "increment" | "request";
  /** Sends the write alone. */
  readonly send: (options: Options) => Promise<R>;
  /** Called only if the write must wait. */
  readonly offer?: () => Offer<R> | Promise<Offer<R>>;
}

/** A callback's own writes take no turn, because the `update` that runs it may have one. */
export function turnIn(space: Space, keys: readonly Key[], kind?: string): Turn<Operation<unknown>> {
  const { caller, keyspace, isUnordered } = space;
  const isExempt = isUnordered === true || OutsideWrites.isInCallback(caller);
  const ids = isExempt ? [] : keys.map((key) => idOf({ keyspace, key }));
  return new Turn(caller, ids.length > 1 ? new Set(ids) : ids, kind);
}

/** @throws KvorumError `timeout` if the earlier writes take the whole timeout; or what the write throws */
export async function inOrder<R, Options extends Call>(
  space: Space,
  options: Options,
  { keys, kind, send, offer }: OrderedWrite<R, Options>,
): Promise<R> {
  const turn = turnIn(space, keys, kind);
  try {
    if (!turn.mustWait) return await send(options);
    const deadline = new Deadline(space.caller, options);
    if (offer && Object.keys(options).every((name) => seriesOptions.has(name))) {
      // `send` reports a value that cannot be encoded.
      turn.offer = (await Promise.resolve().then(offer).catch(ignore)) ?? undefined;
    }
    await turn.wait(deadline.leftMs, options);
    const sendAlone = (): Promise<R> => send({ ...options, ...deadline.call() });
    if (turn.taken === undefined) return await sendAlone();
    const { series, index } = turn.taken;
    series.results ??= sendSeries(space, series.writes, deadline);
    const results = await series.results;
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
  writes: readonly Operation<unknown>[],
  deadline: Deadline,
): Promise<readonly unknown[] | undefined> {
  const call = { timeout: deadline.call().timeout };
  const grouping = { groups: `${writes.length}`, routingKey: escapeKey(writes[0]?.key ?? "") };
  const results = await space.caller.tracer.untraced(() => runBatch(space, writes, call, grouping));
  const isRejected = (result: unknown): boolean =>
    KvorumError.is(result) && result.outcome === "not_applied" && !result.retryable;
  return results.every(isRejected) ? undefined : results;
}
