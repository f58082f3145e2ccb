import { reservationLimits, type TxnCompare } from "#proto";
import type { HttpLimits } from "#router/http";
import { type Procedure, type ReservationApi, run, type TxnOutcome, wait } from "#router/routing";
import type { Clock, Random } from "#runtime";
import { keyspaceOf, timeoutMs } from "../databases.ts";
import { errorOf, noAuthText } from "../errors.ts";
import type { ReplyError } from "../reply.ts";
import {
  abortedBy,
  type Batch,
  bytesOfText,
  type Evaluation,
  type JobResult,
  type ScriptRunner,
  type Step,
  scriptLimits,
} from "./batch.ts";
import { type Access, markedRead, View } from "./view.ts";

/** Limits of one batch, which has at least one job. */
const batchJobsMax = 128;
const batchBytesMax = 1024 * 1024;
/** Routers that contend for a key usually win in turn, and an exclusive reservation pauses them all. */
const optimisticMsMax = 250;
const slowMs = 100;
/** A shard's clock that is further ahead than this is not a reading of the present (R25). */
const skewMicrosMax = 500_000;

/** The state of the tries to finish one batch. */
interface Tries {
  /** The declared keys, and those that a job has turned out to need. */
  readonly keys: string[];
  readonly startMs: number;
  jobsMax: number;
}

/** What a run sees besides the keys. `lastJob` is the number of the last job that arrived before its time. */
type Inputs = Pick<Batch, "wallMicros" | "seed"> & { readonly lastJob: number };

export interface QueueOptions {
  readonly runner: ScriptRunner;
  readonly reservations: Pick<ReservationApi, "admit" | "reserve" | "release">;
  readonly clock: Clock;
  readonly random: Random;
  readonly limits: () => HttpLimits;
}

/** `watch_failed` needs a job with `watched`. */
export type JobOutcome = JobResult | { readonly kind: "watch_failed" };

export interface Job {
  readonly steps: readonly Step[];
  /** Its declared keys. Those of its queue may be more. */
  readonly keys: readonly string[];
  /** The size of the steps. */
  readonly bytes: number;
  /** Becomes false when the token ends or loses a permission (R83). */
  isAuthenticated(): boolean;
  /** Accounts for memory that is held until `done`. */
  reserve(bytes: number): void;
  done(outcome: JobOutcome): void;
}

interface Queued extends Job {
  /** Counts the jobs of the queue. */
  readonly number: number;
  readonly startMs: number;
}

/**
 * Runs the jobs of one token on one set of keys, in order. It reads the keys, evaluates all waiting jobs, and
 * sends their writes in one command, which applies them if no key has changed (R127). A hot key thus costs
 * one command for many calls, and each call still has its own commit time and versions.
 */
export class ScriptQueue {
  readonly #options: QueueOptions;
  readonly #access: Access;
  readonly #declared: readonly string[];
  readonly #watched: readonly TxnCompare[];
  readonly #onEmpty: () => void;
  #jobs: Queued[] = [];
  #added = 0;
  #isRunning = false;
  /** A shard has found that the keys span shards, where a transaction has only one commit time. */
  #spansShards = false;
  /** Each job runs alone, on its own keys. */
  #isNarrow = false;
  /** When jobs that commit one by one last made progress. The others' timeout counts from then. */
  #progressMs = Number.NEGATIVE_INFINITY;
  /** The number of the last job that arrived before the present view was requested. */
  #lastCovered = 0;
  #reservation: string | undefined;
  #accounted: { readonly job: Queued | undefined; readonly bytes: number } = { job: undefined, bytes: 0 };

  /** @param watched - the conditions of `WATCH`. A queue with any must get only one job. */
  constructor(
    options: QueueOptions,
    { access, keys, watched }: { access: Access; keys: readonly string[]; watched: readonly TxnCompare[] },
    onEmpty: () => void,
  ) {
    this.#options = options;
    this.#access = access;
    this.#declared = keys;
    this.#watched = watched;
    this.#onEmpty = onEmpty;
  }

  add(job: Job): void {
    this.#added += 1;
    this.#jobs.push({ ...job, number: this.#added, startMs: this.#options.clock.nowMs() });
    if (this.#isRunning) return;
    this.#isRunning = true;
    run(this.#drain(), () => {
      this.#isRunning = false;
      this.#onEmpty();
    });
  }

  *#drain(): Procedure {
    while (this.#dropEnded()) {
      yield* this.#finishBatch();
      this.#release();
    }
  }

  /** The keys that a batch reads first. */
  get #firstKeys(): readonly string[] {
    return this.#isNarrow ? (this.#jobs[0]?.keys ?? []) : this.#declared;
  }

  /**
   * Precedes a failure that has written nothing. Its cause may be a key of another job, or their total size.
   * @returns true if the jobs get another try, each on its own keys
   */
  #narrows(): boolean {
    if (this.#isNarrow || this.#jobs.every(({ keys }) => keys.length === this.#declared.length)) return false;
    this.#isNarrow = true;
    return true;
  }

  /** Tries until some jobs have ended, or the queue has become narrow. */
  *#finishBatch(): Procedure {
    const { clock } = this.#options;
    const tries: Tries = {
      keys: [...this.#firstKeys],
      jobsMax: this.#isNarrow ? 1 : batchJobsMax,
      startMs: clock.nowMs(),
    };
    let view = yield* this.#read(tries.keys);
    let inputs: Inputs | undefined;
    while (view !== undefined) {
      const startMs = clock.nowMs();
      const evaluated = yield* this.#evaluate(view, tries.jobsMax, inputs);
      const { results, commits, missingKey } = evaluated.evaluation;
      if (results.some(({ kind }) => kind === "aborted") && this.#narrows()) return;
      // The name of a key may depend on the time or on a random number.
      inputs = results.length === 0 ? evaluated.inputs : undefined;
      if (results.length === 0) {
        view = missingKey === undefined ? undefined : yield* this.#extend(view, tries.keys, missingKey);
        continue;
      }
      if (commits.length === 0 && this.#isCurrent(view, results.length)) return this.#finish(results);
      // A slow batch is likely to conflict, so a further try takes fewer jobs.
      if (clock.nowMs() - startMs > slowMs) tries.jobsMax = Math.ceil(results.length / 2);
      const next = view.isSnapshot ? undefined : yield* this.#commit(view, commits, results);
      if (next === "ended") return;
      if (view.isSnapshot) view = yield* this.#read(tries.keys);
      else view = yield* this.#afterConflict(tries, view, next, commits.length === 0);
    }
  }

  /** @param reread - what the commit has read, if anything */
  *#afterConflict(
    tries: Tries,
    stale: View,
    reread: View | undefined,
    isReadOnly: boolean,
  ): Procedure<View | undefined> {
    const { clock } = this.#options;
    // Jobs that only read need no marks, and a snapshot cannot conflict.
    if (isReadOnly && this.#watched.length === 0) return yield* this.#read(tries.keys, true);
    if (clock.nowMs() - tries.startMs < optimisticMsMax) return reread ?? (yield* this.#read(tries.keys));
    yield* this.#reserve(stale);
    return yield* this.#read(tries.keys);
  }

  /** @returns undefined after a failure, which ends the jobs that have waited for this read */
  *#read(keys: readonly string[], isSnapshot = false): Procedure<View | undefined> {
    this.#lastCovered = this.#added;
    return yield* this.#readInto(new View(this.#access, isSnapshot), keys);
  }

  *#readInto(view: View, keys: readonly string[]): Procedure<View | undefined> {
    const isDeclared = view.keys.length === 0 && keys.length === this.#declared.length && !this.#isNarrow;
    const failure = yield* view.read(keys);
    if (failure === undefined) return view;
    if (this.#narrows()) return undefined;
    const covered = this.#jobs.filter(({ number }) => number <= this.#lastCovered);
    // Only the first job is known to need a key that it has not declared.
    this.#fail(isDeclared ? covered.length : 1, failure);
    return undefined;
  }

  /** Adds a key that the first job has not declared. */
  *#extend(view: View, keys: string[], key: string): Procedure<View | undefined> {
    if (keys.push(key) + this.#watched.length > scriptLimits.keysMax) {
      if (!this.#narrows())
        this.#finish([abortedBy(`the script uses more than ${scriptLimits.keysMax} keys`)]);
      return undefined;
    }
    return yield* view.isSnapshot ? this.#read(keys, true) : this.#readInto(view, [key]);
  }

  /** @param earlier - the inputs of a run that lacked a key */
  *#evaluate(
    view: View,
    jobsMax: number,
    earlier: Inputs | undefined,
  ): Procedure<{ evaluation: Evaluation; inputs: Inputs | undefined }> {
    const { runner, clock, random, limits } = this.#options;
    this.#account(view.valueBytes);
    let inputs = earlier;
    const batchOf = (): Batch => {
      this.#dropEnded();
      inputs ??= { wallMicros: timeAfter(view, clock), seed: random.hex(16), lastJob: this.#added };
      const { wallMicros, seed, lastJob } = inputs;
      const jobs = this.#nextJobs(jobsMax, view.isSnapshot ? Math.min(lastJob, this.#lastCovered) : lastJob);
      return {
        jobs: jobs.map(({ steps }) => steps),
        keys: view.keys,
        wallMicros,
        seed,
        valueBytesMax: limits().maxValueBytes,
        isOneCommit: this.#spansShards,
      };
    };
    const owner = this.#access.permissions.principal.name;
    const evaluation = yield* wait<Evaluation>((done) => runner.evaluate(owner, batchOf, done));
    return { evaluation, inputs };
  }

  /** The first job's connection accounts for the values that the queue holds (R41). */
  #account(bytes: number): void {
    const [job] = this.#jobs;
    const before = this.#accounted.job === job ? this.#accounted.bytes : 0;
    if (bytes <= before) return;
    job?.reserve(bytes - before);
    this.#accounted = { job, bytes };
  }

  #nextJobs(jobsMax: number, lastJob: number): Queued[] {
    const jobs: Queued[] = [];
    let bytes = 0;
    for (const job of this.#jobs) {
      bytes += job.bytes;
      if (jobs.length > 0 && (jobs.length === jobsMax || bytes > batchBytesMax)) break;
      if (job.number > lastJob) break;
      jobs.push(job);
    }
    return jobs;
  }

  /** Whether the view was the state at an instant between the arrival of the first jobs and now. */
  #isCurrent(view: View, jobs: number): boolean {
    if (this.#watched.length > 0 || !view.isConsistent) return false;
    const isEmpty = view.conditions.length === 0 && !view.isSnapshot;
    return isEmpty || (this.#jobs[jobs - 1]?.number ?? 0) <= this.#lastCovered;
  }

  /** @returns unless the batch has ended, the view for its next try, if that is known */
  *#commit(
    view: View,
    commits: Evaluation["commits"],
    results: readonly JobResult[],
  ): Procedure<"ended" | View | undefined> {
    const [only, ...others] = view.keys;
    const reread =
      only !== undefined && others.length === 0 && view.conditions.length === 1 && this.#watched.length === 0
        ? only.key
        : undefined;
    const areSeparate = commits.length > 1;
    const txn = {
      if: [...this.#watched, ...view.conditions],
      then: commits.flat(),
      commitSizes: areSeparate ? commits.map(({ length }) => length) : undefined,
      else: reread === undefined ? [] : markedRead(reread),
    };
    const lastCovered = this.#added;
    const outcome = yield* this.#transact(txn);
    if (outcome.kind === "failed" && outcome.code === "cross_shard" && areSeparate) {
      this.#spansShards = true;
      return view;
    }
    if (outcome.kind !== "applied") {
      if (outcome.kind === "failed" && outcome.outcome === "not_applied" && this.#narrows()) return "ended";
      this.#fail(results.length, errorOf(outcome.kind === "failed" ? outcome : outcome.rejection));
      return "ended";
    }
    if (outcome.succeeded) {
      if (this.#spansShards || this.#isNarrow) this.#progressMs = this.#options.clock.nowMs();
      this.#finish(results);
      return "ended";
    }
    if (reread === undefined) return (yield* this.#endsByWatch()) ? "ended" : undefined;
    const next = new View(this.#access);
    this.#lastCovered = lastCovered;
    return next.take(reread, outcome.results) === undefined ? next : undefined;
  }

  /** Ends the job if a watched key has changed, or if that cannot be checked. */
  *#endsByWatch(): Procedure<boolean> {
    if (this.#watched.length === 0) return false;
    const outcome = yield* this.#transact({ if: this.#watched, then: [], else: [] });
    if (outcome.kind === "applied" && outcome.succeeded) return false;
    this.#finish([{ kind: "watch_failed" }]);
    return true;
  }

  #transact(txn: Parameters<Access["databases"]["transact"]>[1]): Procedure<TxnOutcome> {
    const { databases, database, permissions } = this.#access;
    const writer = {
      database,
      attribution: permissions.attribution,
      isReserved: this.#reservation !== undefined,
    };
    return wait((done) => databases.transact(writer, txn, done));
  }

  /** Waits for a turn in which other writers hold back (R89). Without one, the next attempt is optimistic. */
  *#reserve(view: View): Procedure {
    const { reservations, random, clock } = this.#options;
    const { database, permissions } = this.#access;
    this.#release();
    const writable = view.keys.filter(({ denials }) => denials.write === undefined);
    const intent = {
      id: random.hex(16),
      owner: permissions.principal.name,
      keyspace: keyspaceOf(database),
      keys: writable.map(({ key }) => ({ key: bytesOfText(key) })),
      ageMs: Math.floor(clock.nowMs() - (this.#jobs[0]?.startMs ?? clock.nowMs())),
      ttlMs: reservationLimits.ttlMsMax,
      isExclusive: true,
      timeoutMs,
    };
    const free = writable.length === 0 ? undefined : reservations.admit(intent);
    if (typeof free !== "function") return;
    const { state } = yield* wait<{ readonly state: string }>((done) => reservations.reserve(intent, done));
    free();
    if (state === "granted") this.#reservation = intent.id;
  }

  #release(): void {
    if (this.#reservation !== undefined) this.#options.reservations.release(this.#reservation);
    this.#reservation = undefined;
  }

  /**
   * Ends the jobs that have waited too long, or whose token has ended.
   * @returns whether any are left
   */
  #dropEnded(): boolean {
    const oldestMs = this.#options.clock.nowMs() - timeoutMs;
    const isLate = ({ startMs }: Queued): boolean => Math.max(startMs, this.#progressMs) < oldestMs;
    const ended = new Set(this.#jobs.filter((job) => isLate(job) || !job.isAuthenticated()));
    if (ended.size > 0) this.#jobs = this.#jobs.filter((job) => !ended.has(job));
    for (const job of ended)
      job.done({ kind: "aborted", error: job.isAuthenticated() ? timedOut : noAuthText });
    return this.#jobs.length > 0;
  }

  #fail(jobs: number, { message: error }: ReplyError): void {
    this.#finish(Array.from({ length: jobs }, () => ({ kind: "aborted", error })));
  }

  #finish(outcomes: readonly JobOutcome[]): void {
    const jobs = this.#jobs.splice(0, outcomes.length);
    for (const [i, outcome] of outcomes.entries()) jobs[i]?.done(outcome);
  }
}

/** The present, but after the read of the view: `TIME` must not go back between the scripts of a key. */
function timeAfter({ readMicros }: View, clock: Clock): number {
  const wallMicros = clock.wallMicros();
  return readMicros >= wallMicros && readMicros < wallMicros + skewMicrosMax ? readMicros + 1 : wallMicros;
}

const timedOut = `CLUSTERDOWN the script has not committed within ${timeoutMs} ms, because other scripts were slow or its keys kept changing; nothing was written`;
