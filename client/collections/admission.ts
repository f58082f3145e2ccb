/**
 * Order and backpressure for the writes of collections. Each takes several requests, so a later write of a
 * record could overtake an earlier one (R122). Thousands that start together would also advance together, and
 * all reach their timeout before their commit.
 * @module
 */

import { ignore } from "../arguments/check.ts";
import { KvorumError, timeoutError } from "../base/errors.ts";
import { invariant } from "../base/invariant.ts";
import { type OutageOption, onOutage } from "../base/outage.ts";
import { sharedByCalls } from "../base/sharing.ts";
import { atMost, timedOut } from "../base/within.ts";
import { enqueue } from "../keys/ordered-writes.ts";
import { Deadline } from "../requests/deadline.ts";
import type { Tx, TxOptions } from "../transactions/callback/types.ts";
import { OutsideWrites } from "../transactions/outside-writes.ts";
import type { Declared } from "./layout.ts";

/** The writes in flight for one client. */
const writesMax = 128;
/**
 * The writes that may wait in one client. Programs load collections with one `Promise.all`, so the limit is
 * near what Node's largest default heap can hold.
 */
const waitingWritesMax = 1_000_000;
/** The writes that may wait for unavailable shards in one client, without a permit (R111). */
const outageWritesMax = 1_024;

interface Admission {
  /** The writes that are in flight or wait. */
  started: number;
  /** The writes that have succeeded, were duplicates or have met an outage. Each shows that nodes respond. */
  decided: number;
  /** The writes that have given up their permit, and wait for an unavailable shard. */
  inOutage: number;
  readonly waiting: (() => void)[];
}

const admissionOf = sharedByCalls((): Admission => ({ started: 0, decided: 0, inOutage: 0, waiting: [] }));

/** @param leave - lets the later writes of the record start before this one has ended */
export type RecordWrite<R> = (tx: Tx, leave: () => void) => Promise<R>;

type Writer = Pick<Declared<unknown>, "kv" | "caller" | "keyspace" | "name">;

/**
 * Runs a write as a transaction, after the client's earlier writes of the record. It joins the record's queue
 * and asks for a permit before any `await`, so no write with a permit waits for one without.
 * @param prepared - may still be encoding the record
 * @throws what `admit` throws; KvorumError `timeout` if the earlier writes take the whole timeout
 */
export async function writeRecord<R>(
  own: Writer,
  key: string,
  prepared: RecordWrite<R> | Promise<RecordWrite<R>>,
  options: TxOptions = {},
): Promise<R> {
  const entry = enqueue(own, [{ key: `${own.name}!records/${key}` }]);
  // The write reports a failure when it has a permit.
  Promise.resolve(prepared).catch(ignore);
  const run = async (call: TxOptions): Promise<R> => {
    const write = await prepared;
    const deadline = new Deadline(own.caller, call);
    const hasWaited = entry.mustWait;
    await entry.wait(deadline.leftMs, call);
    return await own.kv.transaction((tx) => write(tx, entry.leave), hasWaited ? deadline.call() : call);
  };
  return await admit(own, run, options).finally(entry.leave);
}

/**
 * Runs a write, first come, first served. Its timeout starts when it has a permit.
 * @throws KvorumError `timeout` if it waits for that long and no other write is decided; `too_busy` if
 *   `waitingMax` writes wait already; the signal's reason
 */
export async function admit<R>(
  { caller, name }: Pick<Writer, "caller" | "name">,
  run: (options: TxOptions) => Promise<R>,
  options: TxOptions = {},
  waitingMax: number = waitingWritesMax,
): Promise<R> {
  // The write around a nested one may hold a permit, and would never release it.
  if (OutsideWrites.isInCallback(caller)) return await run(options);
  const own = admissionOf(caller);
  invariant(own.waiting.length === Math.max(0, own.started - writesMax), "a permit is released once");
  if (own.waiting.length >= waitingMax) {
    const message = `${name}: ${waitingMax} writes are waiting; await earlier writes`;
    throw new KvorumError("too_busy", message, { retryable: true, outcome: "not_applied" });
  }
  own.started += 1;
  const mustWait = own.started > writesMax;
  const permit = mustWait ? new Promise<void>((resolve) => own.waiting.push(resolve)) : undefined;
  const passPermitOn = (): void => {
    own.started -= 1;
    own.waiting.shift()?.();
  };
  let state: "admitted" | "in outage" | "rejected" | "ended" = "admitted";
  const leaveQueue = (): boolean => {
    if (state !== "admitted") return state === "in outage";
    own.decided += 1;
    state = own.inOutage < outageWritesMax ? "in outage" : "rejected";
    if (state === "in outage") own.inOutage += 1;
    passPermitOn();
    return state === "in outage";
  };
  const end = (): void => {
    if (state === "in outage") own.inOutage -= 1;
    // A write that has given up keeps its place, and passes the permit on.
    if (state === "admitted") void Promise.resolve(permit).then(passPermitOn);
    state = "ended";
  };
  try {
    while (permit !== undefined) {
      const { decided } = own;
      const waited = await atMost(caller.seams, caller.timeoutMs(options), options.signal, () => permit);
      if (waited !== timedOut) break;
      if (own.decided === decided) throw timeoutError(`${name}: earlier writes are stalled`, "not_applied");
    }
    const call: TxOptions & OutageOption = { ...options, [onOutage]: leaveQueue };
    const result = await run(call);
    own.decided += 1;
    return result;
  } catch (error) {
    if (KvorumError.is(error, "duplicate")) own.decided += 1;
    throw error;
  } finally {
    end();
  }
}
