import { backoffMs } from "../../base/backoff.ts";
import { KvorumError } from "../../base/errors.ts";
import { QueueEntry } from "../../base/key-queue.ts";
import type { Span } from "../../base/tracer.ts";
import { atMost, pause } from "../../base/within.ts";
import { renewals } from "../../locks/renewal.ts";
import type { CallOptions } from "../../requests/caller.ts";
import { Deadline, type Settled } from "../../requests/deadline.ts";
import { bodiesOf, type Condition } from "../../requests/operations.ts";
import type { Codec } from "../../values/codec.ts";
import { type Contention, contentionOf } from "../contention.ts";
import { idOf } from "../located.ts";
import { OutsideWrites } from "../outside-writes.ts";
import { Reservation, reservedKeysMax } from "../reservation.ts";
import { sendTransaction } from "../txn.ts";
import { checkUnused, inDoubtIfUsed } from "../used-key.ts";
import { TxBuffer } from "./buffer.ts";
import { type TxClient, TxReads } from "./reads.ts";
import { type Footprint, planRerun, type Rerun } from "./rerun.ts";
import type { Tx, TxOptions } from "./types.ts";
import { TxRoot } from "./view.ts";

/** A pause is at most this share of the time left, so old transactions run more often than young ones. */
const pauseShareMax = 1 / 24;
/** After a failed commit, the retries of the whole client reserve their keys for this long. */
const rivalsMs = 1_000;
/** A first run on a hot key waits for a reservation only if the time left is enough for this many more. */
const runsToYield = 3;
/** A run always starts if this much time is left. */
const lastRunMsMax = 1_000;
/**
 * A callback loses its place in the queues, and its reservation, if it takes this many times as long as the
 * previous run, plus a margin.
 */
const holdRunsMax = 2;
const holdMarginMs = 250;

/**
 * Optimistic concurrency: runs the callback, and commits its writes if all that it read is unchanged. After a
 * conflict the callback runs again. A commit whose outcome is
 * unknown ends the transaction, because another run could apply it twice (R48).
 */
export function runCallback<T, R>(
  client: TxClient,
  codec: Codec<T>,
  callback: (tx: Tx<T>) => R | Promise<R>,
  options: TxOptions,
): Promise<R> {
  const { caller, keyspace, scope } = client.space;
  const callWith = (buffer: TxBuffer) => callback(new TxRoot(buffer, keyspace, scope, codec));
  return caller.tracer.span({ kind: "callback", name: "transaction", keyspace }, (span) =>
    new TxCall(client, callWith, options).finish(span),
  );
}

/** One run of the callback. */
interface Run<R> {
  readonly buffer: TxBuffer;
  readonly outside: OutsideWrites;
  readonly result: Settled<R>;
}

/** What has become of a run. */
type Verdict =
  /** The run's writes are committed, or its reads were current. */
  { readonly kind: "valid" } | { readonly kind: "guard-lost"; readonly error: KvorumError } | Invalid;

type Invalid =
  | { readonly kind: "conflicted" }
  /** The run sent no commit, because that would probably have conflicted. */
  | { readonly kind: "yielded" }
  /** The run has no writes, and has read more than one transaction can validate. */
  | { readonly kind: "too-large"; readonly error: KvorumError };

const valid: Verdict = { kind: "valid" };
const conflicted: Verdict = { kind: "conflicted" };

/** The state of one call of `kv.transaction` over its runs. */
class TxCall<R> {
  readonly #client: TxClient;
  readonly #callback: (buffer: TxBuffer) => R | Promise<R>;
  readonly #signal: AbortSignal | undefined;
  readonly #deadline: Deadline;
  readonly #reads: TxReads;
  readonly #idempotencyKey: string | undefined;
  readonly #contention: Contention;
  readonly #reservation: Reservation;
  /** The call was made by the callback of another, so it may only read (R67). */
  readonly #mustNotWrite: boolean;
  /** The call's place in the queues of these keys. */
  #place: { readonly keys: ReadonlySet<string>; readonly entry: QueueEntry } | undefined;
  /** The duration of the previous run, including its commit. */
  #runMs = 0;

  constructor(
    client: TxClient,
    callback: (buffer: TxBuffer) => R | Promise<R>,
    { idempotencyKey, ...call }: TxOptions,
  ) {
    const { caller } = client.space;
    this.#client = client;
    this.#callback = callback;
    this.#signal = call.signal;
    this.#deadline = new Deadline(caller, call);
    this.#reads = new TxReads(client, this.#deadline);
    this.#idempotencyKey = idempotencyKey;
    this.#contention = contentionOf(caller);
    this.#mustNotWrite = OutsideWrites.areForbidden();
    this.#reservation = new Reservation(client.space, this.#deadline, this.#contention);
  }

  async finish(span: Span): Promise<R> {
    try {
      const { buffer, result } = await this.#repeatUntilValid(span);
      if ("value" in result) return result.value;
      await checkUnused(this.#client.space, this.#keyedCall(), result.error, buffer.usedKeys());
      throw result.error;
    } finally {
      this.#leave();
      await this.#reads.release();
    }
  }

  async #repeatUntilValid(span: Span): Promise<Run<R>> {
    const { seams } = this.#client.space.caller;
    for (let runs = 1; ; runs++) {
      const startMs = seams.nowMs();
      span.note({ attempt: runs });
      const run = await this.#run();
      const footprint = footprintOf(run);
      const verdict = await this.#settle(run.buffer, footprint, seams.nowMs() - startMs);
      if (verdict.kind === "valid") return run;
      if (verdict.kind === "guard-lost") return { ...run, result: { error: verdict.error } };

      if (verdict.kind !== "yielded") this.#contention.hasRivalsUntilMs = seams.nowMs() + rivalsMs;
      this.#runMs = Math.max(1, seams.nowMs() - startMs);
      // A commit that the timeout cuts short would turn a certain `not_applied` into `unknown`.
      if (this.#deadline.leftMs < Math.min(2 * this.#runMs, lastRunMsMax))
        throw verdict.kind === "too-large" ? verdict.error : contentionError(runs);

      if (footprint.written.length > 0) await this.#reads.release();
      else if (await this.#fixReads(run.buffer, verdict)) continue;
      this.#reservation.release();
      await this.#awaitRerun(run, verdict, planRerun(footprint, runs));
    }
  }

  /**
   * Commits the run, or validates it if it has no writes.
   * @param callbackMs - how long the run's callback took
   */
  async #settle(buffer: TxBuffer, footprint: Footprint, callbackMs: number): Promise<Verdict> {
    if (footprint.mayQueue && this.#place === undefined) {
      if (this.#isContended(footprint.updated, callbackMs)) return { kind: "yielded" };
      this.#join(footprint.updated);
    }
    const hasWrites = footprint.written.length > 0;
    const verdict = await (hasWrites ? this.#commit(buffer) : this.#validate(buffer));
    // A commit has checked the guards. If it failed, only `#findLoss` can tell whether they were the cause.
    const areGuardsHeld = buffer.guards.size === 0 || (hasWrites && verdict.kind === "valid");
    const error = areGuardsHeld ? undefined : await this.#findLoss(buffer);
    return error === undefined ? verdict : { kind: "guard-lost", error };
  }

  /** Of two commits that update one key, one must fail, and it would hold locks on the server meanwhile. */
  #isContended(updated: readonly string[], callbackMs: number): boolean {
    if (updated.some((key) => this.#contention.queues.has(key))) return true;
    // Only a reservation can show that a key is no longer hot. A call that has no time to wait for one
    // commits at once, or it would fail on that key every time.
    const hasTimeToWait = this.#deadline.leftMs > runsToYield * callbackMs;
    return hasTimeToWait && this.#contention.isHot(updated);
  }

  /**
   * Lets the next run of a transaction without writes read a fixed state, which cannot conflict.
   * @returns false if no such state is available
   */
  async #fixReads(buffer: TxBuffer, verdict: Invalid): Promise<boolean> {
    this.#leave();
    const isFixed = await this.#reads.fix(buffer.readSet(), verdict.kind === "too-large");
    if (!isFixed && verdict.kind === "too-large") throw verdict.error;
    return isFixed;
  }

  async #awaitRerun(run: Run<R>, verdict: Invalid, rerun: Rerun): Promise<void> {
    if (rerun.kind === "at-once") return;
    if (rerun.kind === "back-off") {
      this.#leave();
      await this.#backOff(rerun.step);
      return;
    }
    await this.#queueFor(rerun.keys);
    if (rerun.step !== undefined) await this.#backOff(rerun.step);
    // The local queue is enough while only this client updates the keys.
    const hasRival =
      verdict.kind !== "yielded" ||
      this.#client.space.caller.seams.nowMs() < this.#contention.hasRivalsUntilMs ||
      this.#contention.isHot(rerun.keys);
    if (rerun.mayReserve && hasRival) await this.#reserve(run, new Set(rerun.keys));
  }

  async #run(): Promise<Run<R>> {
    const { space } = this.#client;
    const { caller } = space;
    const buffer = new TxBuffer(space, this.#reads.begin());
    const { gate } = buffer;
    const outside = new OutsideWrites(caller);
    const cancel = this.#place && caller.seams.after(this.#holdMs, () => this.#leave());
    const callback = async (): Promise<R> => {
      try {
        const value = await this.#callback(buffer);
        if (buffer.deferred !== undefined) await buffer.deferred;
        return value;
      } finally {
        gate.close(true);
      }
    };
    try {
      const result = await outside.during(() => this.#deadline.run("transaction", callback));
      if ("value" in result) {
        const check = (): Promise<void> => gate.checkComplete(caller.seams);
        // Only a read can take long, and a time limit costs a timer.
        if (gate.hasReads) await this.#deadline.run("transaction", check);
        await check();
      }
      return { buffer, outside, result };
    } finally {
      gate.close(false);
      buffer.rewrite.end();
      cancel?.();
    }
  }

  async #commit(buffer: TxBuffer): Promise<Verdict> {
    OutsideWrites.check(this.#client.space.caller, this.#mustNotWrite);
    if (buffer.isInconsistent) return conflicted;
    const guards = [...buffer.guards.values()].map(({ condition }) => condition);
    const transaction = { if: [...buffer.conditions(), ...guards], then: buffer.operations() };
    const { space } = this.#client;
    // A codec that rejects a value counts as an error of the callback.
    await bodiesOf(transaction.then).catch(async (error: unknown) => {
      await checkUnused(space, this.#keyedCall(), error, buffer.usedKeys());
      throw error;
    });
    const query = { reservation: this.#reservation.take() };
    const sent = sendTransaction(space, transaction, true, this.#keyedCall(), query);
    return (await sent.catch(inDoubtIfUsed)).succeeded ? valid : conflicted;
  }

  #keyedCall(): CallOptions {
    return { ...this.#deadline.call(), idempotencyKey: this.#idempotencyKey };
  }

  /**
   * A run without writes is validated too, and so is one that threw: it may have seen a state that never
   * existed.
   */
  async #validate(buffer: TxBuffer): Promise<Verdict> {
    if (buffer.isInconsistent) return conflicted;
    const conditions = buffer.needsValidation ? buffer.conditions() : [];
    if (conditions.length === 0) return valid;
    try {
      return (await this.#areMet(conditions)) ? valid : conflicted;
    } catch (error) {
      if (KvorumError.is(error, "bad_request", "request_too_large")) return { kind: "too-large", error };
      throw error;
    }
  }

  /** @returns the error for a lease or lock of the run that is no longer held */
  async #findLoss({ guards }: TxBuffer): Promise<KvorumError | undefined> {
    for (const { condition, loss, lock } of guards.values()) {
      if (await this.#areMet([condition])) continue;
      const [code, status, message] = loss;
      // Its holder can then tell this conflict from others, and stops before the next renewal.
      if (lock) renewals.get(lock)?.stop(message);
      return new KvorumError(code, message, { status, outcome: "not_applied" });
    }
    return undefined;
  }

  async #areMet(conditions: readonly Condition[]): Promise<boolean> {
    const { space } = this.#client;
    return (await sendTransaction(space, { if: conditions }, false, this.#deadline.call())).succeeded;
  }

  async #queueFor(keys: readonly string[]): Promise<void> {
    const held = this.#place?.keys;
    if (held && keys.every((key) => held.has(key))) return;
    this.#leave();
    const entry = this.#join(keys);
    const waitMs = this.#deadline.leftMs - this.#spareMs;
    await atMost(this.#client.space.caller.seams, waitMs, this.#signal, () => entry.ready());
  }

  async #reserve({ buffer, outside }: Run<R>, ids: ReadonlySet<string>): Promise<void> {
    const keys = buffer
      .readSet()
      .keys.filter((key) => ids.has(idOf(key)))
      .slice(0, reservedKeysMax);
    if (keys.length === 0) return;
    // Values from before the run would hide the callback's own writes from it.
    const items = await this.#reservation.acquire(keys, this.#holdMs, this.#spareMs, !outside.hasWritten);
    if (items) this.#reads.setReserved(keys, items);
  }

  get #holdMs(): number {
    return holdRunsMax * this.#runMs + holdMarginMs;
  }

  /** A wait ends in time for one run, in case the queue is long. */
  get #spareMs(): number {
    return Math.min(this.#deadline.leftMs / 2, lastRunMsMax);
  }

  #backOff(step: number): Promise<unknown> {
    const { caller } = this.#client.space;
    const backoff = { minMs: this.#runMs / 4, maxMs: this.#deadline.leftMs * pauseShareMax };
    const pauseMs = backoffMs(backoff, step);
    return pause(caller.seams, caller.jittered(pauseMs), this.#signal);
  }

  #join(ids: readonly string[]): QueueEntry {
    const keys = new Set(ids);
    this.#place = { keys, entry: new QueueEntry(this.#contention.queues, keys) };
    return this.#place.entry;
  }

  #leave(): void {
    this.#place?.entry.leave();
    this.#place = undefined;
    this.#reservation.release();
  }
}

function footprintOf({ buffer, outside, result }: Run<unknown>): Footprint {
  const read = buffer.ids("read");
  const written = "error" in result ? [] : buffer.ids("written");
  const wasRead = new Set(read);
  return {
    read,
    written,
    updated: written.filter((key) => wasRead.has(key)),
    shared: buffer.shared,
    mayQueue: !outside.isNested,
  };
}

function contentionError(runs: number): KvorumError {
  const facts = { status: 409, retryable: true, outcome: "not_applied" } as const;
  return new KvorumError(
    "contention",
    `transaction: timed out, all ${runs} runs conflicted with other writes`,
    facts,
  );
}
