import * as a from "../arguments/arguments.ts";
import { checker, ignore, optional } from "../arguments/check.ts";
import { msOf } from "../arguments/duration.ts";
import { onAbort } from "../base/abort.ts";
import { timeoutError } from "../base/errors.ts";
import { handlesOf } from "../base/handles.ts";
import { alarm } from "../base/seams.ts";
import type { Span } from "../base/tracer.ts";
import type { Call, Duration } from "../base/types.ts";
import { atMost, timedOut } from "../base/within.ts";
import type { Tx } from "../transactions/callback/types.ts";
import { TxRoot } from "../transactions/callback/view.ts";
import { bytes } from "../values/codec.ts";
import type { Worker } from "./context.ts";
import { type Holder, jobLost } from "./holder.ts";
import { adding, callOptions } from "./jobs/arguments.ts";
import { describeError } from "./jobs/errors.ts";
import { idOf, type JobName, parseName, priorityOf, waitingKey } from "./jobs/layout.ts";
import { failure, postponement } from "./outcomes.ts";
import type { Move, StoredJob } from "./partition.ts";
import type { Job } from "./types.ts";

const checkComplete = checker("complete", { callback: optional(a.callback), options: callOptions });
const checkPostpone = checker("postpone", { delay: adding.delay });

type Outcome =
  | { readonly kind: "returned" }
  /** The worker has stopped or lost the job before the handler could start. */
  | { readonly kind: "unstarted" }
  | { readonly kind: "postponed"; readonly delayMs: number }
  | { readonly kind: "failed"; readonly error: unknown; readonly isFinal: boolean };

/** One run of the handler, for a job under `active/`. */
export class JobAttempt<T> {
  readonly #worker: Worker<T>;
  readonly #holder: Holder;
  readonly #stored: StoredJob;
  readonly #name: JobName;
  readonly #control = new AbortController();
  /** Has this attempt while `close` must wait for it, whether or not the cluster responds. */
  readonly #handlers: Set<object>;
  /** The calls of `complete` before the handler's end. The handler need not await them. */
  readonly #completions: Promise<unknown>[] = [];
  readonly #completionErrors: unknown[] = [];
  /** The job as the handler receives it; undefined if the codec rejects the payload. */
  #job: Job<T> | undefined;
  #outcome: Outcome = { kind: "returned" };
  /** The handler has ended or timed out. */
  #hasEnded = false;

  constructor(worker: Worker<T>, holder: Holder, stored: StoredJob) {
    this.#worker = worker;
    this.#holder = holder;
    this.#stored = stored;
    this.#name = parseName(stored.key);
    this.#handlers = handlesOf(worker.store.space.caller).handlers;
  }

  /**
   * @param onEnd - called when the handler has ended, before the job is moved
   * @throws if the job's new state could not be stored
   */
  async run(onEnd: () => void): Promise<unknown> {
    const worker = this.#worker;
    const holder = this.#holder;
    const stored = this.#stored;
    const { caller, keyspace } = worker.store.space;
    const traceparent = this.#name.trace || undefined;
    const traced = { kind: "job", queue: worker.store.name, keyspace, traceparent } as const;
    await caller.tracer.span(traced, (span) => this.#runInSpan(span, onEnd));
    const outcome = this.#outcome;
    const hasCalledComplete = this.#completions.length > 0;
    if (outcome.kind === "returned") return hasCalledComplete || holder.enqueue(stored);
    if (outcome.kind === "unstarted") return holder.enqueue({ ...stored, to: waitingKey(this.#name) });
    await holder.partition.readings.take(holder.call);
    const move: Move =
      outcome.kind === "postponed"
        ? postponement(worker, stored, outcome.delayMs)
        : failure(worker, stored, describeError(outcome.error), outcome.isFinal);
    // A completion may have removed the job, or still may. This move then fails, and must fail no other.
    return hasCalledComplete ? holder.move([move]) : holder.enqueue(move);
  }

  /** Determines the outcome, and reports a failure. */
  async #runInSpan(span: Span, onEnd: () => void): Promise<void> {
    const id = idOf(this.#name);
    span.note({ jobId: id, attempt: this.#name.used + 1 });
    const forget = onAbort(this.#holder.lost, () => this.#control.abort(jobLost()));
    const endReport = this.#worker.store.space.caller.seams.workers?.onAttempt();
    try {
      await this.#runHandler();
    } catch (error) {
      // The error of `fail` is the handler's verdict, whatever it throws afterwards.
      if (this.#outcome.kind !== "failed") this.#outcome = { kind: "failed", error, isFinal: false };
    }
    this.#hasEnded = true;
    this.#handlers.delete(this);
    await Promise.all(this.#completions);
    forget();
    endReport?.();
    onEnd();
    this.#judgeCompletions();
    if (this.#outcome.kind !== "failed") return;
    const { error } = this.#outcome;
    const text = JSON.stringify(describeError(error).error);
    span.note({ error });
    this.#worker.report(error, this.#job, `job ${JSON.stringify(id)} threw ${text}`);
  }

  /** A payload that the codec rejects fails like any attempt: the next worker may be able to read it. */
  async #runHandler(): Promise<void> {
    const { store, handler, yielding, timeoutMs, stop } = this.#worker;
    const job = this.#jobOf(await store.codec.decode(this.#stored.value.slice(), this.#stored.contentType));
    for (let pause = yielding.dueBreak(); pause !== undefined; pause = yielding.dueBreak()) {
      await pause;
      if (!stop.aborted && !this.#holder.lost.aborted) continue;
      this.#outcome = { kind: "unstarted" };
      return;
    }
    this.#job = job;
    this.#handlers.add(this);
    await (timeoutMs === undefined ? handler(job) : this.#runWithin(timeoutMs, job));
  }

  async #runWithin(timeoutMs: number, job: Job<T>): Promise<void> {
    const { store, handler } = this.#worker;
    const after = (delayMs: number, run: () => void) => alarm(store.space.caller.seams, delayMs, run);
    if ((await atMost({ after }, timeoutMs, undefined, async () => handler(job))) !== timedOut) return;
    const timeout = timeoutError(`the handler did not return within the timeout of ${timeoutMs} ms`);
    this.#hasEnded = true;
    this.#control.abort(timeout);
    throw timeout;
  }

  /**
   * At most one call of `complete` can succeed, and the others then do not matter. If none has, the attempt
   * has failed, unless the handler has chosen another outcome.
   */
  #judgeCompletions(): void {
    const errors = this.#completionErrors;
    if (errors.length === 0 || errors.length < this.#completions.length) return;
    const outcome = this.#outcome;
    const isChosen = outcome.kind === "postponed" || (outcome.kind === "failed" && outcome.isFinal);
    if (!isChosen) this.#outcome = { kind: "failed", error: errors[0], isFinal: false };
  }

  #jobOf(value: T): Job<T> {
    const holder = this.#holder;
    const control = this.#control;
    const name = this.#name;
    return {
      id: idOf(name),
      value,
      attempt: name.used + 1,
      attempts: name.attempts,
      priority: priorityOf(name.nonce),
      get signal() {
        // Reading `lost` checks the clock, because timers are late after a pause.
        if (holder.lost.aborted) control.abort(jobLost());
        return control.signal;
      },
      complete: (...args) => {
        // A late call is rejected. It must neither replace the outcome nor pass for the job's completion.
        const isLate = this.#hasEnded;
        const completion = this.#complete(...args);
        this.#handlers.delete(this);
        const settled = completion
          .catch((error: unknown) => isLate || this.#completionErrors.push(error))
          .then(() => this.#hasEnded || this.#handlers.add(this));
        if (!isLate) this.#completions.push(settled);
        return completion;
      },
      postpone: (...args: [Duration]) => {
        checkPostpone(args, ignore);
        this.#choose({ kind: "postponed", delayMs: args[0] ? msOf(args[0]) : 0 });
      },
      fail: (error) => this.#choose({ kind: "failed", error, isFinal: true }),
    };
  }

  #choose(outcome: Outcome): void {
    if (this.#hasEnded) throw jobLost();
    this.#outcome = outcome;
  }

  async #complete<R>(...args: [((tx: Tx) => R | Promise<R>)?, Call?]): Promise<R> {
    checkComplete(args, ignore);
    const [callback, options] = args;
    if (this.#hasEnded) throw jobLost();
    const { key } = this.#stored;
    const { client, store } = this.#worker;
    const { prefix } = this.#holder.partition;
    return await client.transaction(async (tx) => {
      const keys = TxRoot.unprefixed(tx, store.space.keyspace, prefix).at(prefix, bytes);
      // The read makes the commit conditional on the key, which a job leaves when it is completed or taken
      // from this worker (R92).
      if (this.#holder.lost.aborted || !(await keys.get(key))) throw jobLost();
      keys.delete(key);
      return callback?.(tx) as R;
    }, options);
  }
}
