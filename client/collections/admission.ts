/**
 * Backpressure for the writes of collections. Each takes several requests, so thousands that start together
 * would advance together, and all reach their timeout before their commit.
 * @module
 */

import { KvorumError, timeoutError } from "../base/errors.ts";
import { invariant } from "../base/invariant.ts";
import { type OutageOption, onOutage } from "../base/outage.ts";
import { sharedByCalls } from "../base/sharing.ts";
import { timedOut, within } from "../base/within.ts";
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

/**
 * Runs a write as a transaction, first come, first served. Its timeout starts when it has a permit.
 * @throws KvorumError `timeout` if it waits for that long and no other write is decided; `too_busy` if
 *   `waitingMax` writes wait already; the signal's reason
 */
export async function admit<R>(
  { kv, caller, name }: Pick<Declared<unknown>, "kv" | "caller" | "name">,
  write: (tx: Tx) => Promise<R>,
  options: TxOptions = {},
  waitingMax: number = waitingWritesMax,
): Promise<R> {
  // The write around a nested one may hold a permit, and would never release it.
  if (OutsideWrites.isInCallback(caller)) return await kv.transaction(write, options);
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
      try {
        await within(caller.seams, caller.timeoutMs(options), options.signal, () => permit);
        break;
      } catch (error) {
        if (error !== timedOut) throw error;
        if (own.decided === decided) throw timeoutError(`${name}: earlier writes are stalled`, "not_applied");
      }
    }
    const call: TxOptions & OutageOption = { ...options, [onOutage]: leaveQueue };
    const result = await kv.transaction(write, call);
    own.decided += 1;
    return result;
  } catch (error) {
    if (KvorumError.is(error, "duplicate")) own.decided += 1;
    throw error;
  } finally {
    end();
  }
}
