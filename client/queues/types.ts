import type { Call, Duration, Listing, Writable } from "../base/types.ts";
import type { Tx } from "../transactions/callback/types.ts";
import type { AddOptions, TxQueue } from "./jobs/types.ts";

/** The result of `add`. */
export interface Added {
  /** The given id, or else a generated one. */
  readonly id: string;
  /** False if the job was dropped as a duplicate. */
  readonly added: boolean;
}

/** One attempt at a job. */
export interface Job<T> {
  readonly id: string;
  readonly value: T;
  /** The number of this attempt, from 1 up to `attempts`. */
  readonly attempt: number;
  /** How often the job may run before it is set aside as failed. */
  readonly attempts: number;
  readonly priority: number;
  /**
   * Aborted as soon as another worker may get the job, or the attempt has timed out. Stopping the worker does
   * not abort it.
   */
  readonly signal: AbortSignal;
  /**
   * Completes the job in one transaction with the writes of `callback`, which runs as in `kv.transaction`. It
   * commits only while this worker holds the job, so at most once over all attempts. If the handler calls
   * this and no call succeeds, the attempt has failed.
   * @throws KvorumError `conflict` if the job is lost or already completed; or as `kv.transaction` does
   */
  complete<R = void>(callback?: (tx: Tx) => R | Promise<R>, options?: Call): Promise<R>;
  /**
   * When the handler returns, the job is delayed instead of completed. This uses no attempt.
   * @throws KvorumError `conflict` if the attempt has ended
   */
  postpone(delay: Duration): void;
  /**
   * When the handler ends, the job is set aside with this error, whatever attempts it has left.
   * @throws KvorumError `conflict` if the attempt has ended
   */
  fail(error: unknown): void;
}

/** At most `jobs` attempts start within any period of `per`. */
export interface Rate {
  readonly jobs: number;
  readonly per: Duration;
}

/** Options of `work`. */
export interface WorkOptions<T> {
  /** The most jobs that run at once, over all partitions. Default: 1. */
  readonly concurrency?: number | undefined;
  /** Stops the worker: it starts no more jobs, and finishes those that are running. */
  readonly signal?: AbortSignal | undefined;
  /** How long a dead or paused worker keeps its jobs; at least 3 s. Jobs may run longer. Default: 15 s. */
  readonly ttl?: Duration | undefined;
  /**
   * The wait after the first failed attempt. It doubles with each further one up to an hour, and is shortened
   * at random by up to half. Default: 1 s.
   */
  readonly backoff?: Duration | undefined;
  /**
   * An attempt fails after this time. `job.signal` aborts, `complete` is rejected, and the next job starts
   * even if the handler still runs. Default: no limit.
   */
  readonly timeout?: Duration | undefined;
  /** Limits the attempts of all workers together that have this option with the same `per`. */
  readonly rate?: Rate | undefined;
  /**
   * Receives the error of each failed attempt, with its job. Without a job, it receives an invalid payload's
   * error, or one from which the worker recovers by itself. If it throws, `work` stops and rejects. Its
   * promise is not awaited, and a rejection is only a warning. Default: warnings.
   */
  readonly onError?: ((error: unknown, job?: Job<T>) => void) | undefined;
}

/** The number of jobs in each state. */
export interface QueueCounts {
  /** The jobs that are due, and not yet claimed. */
  readonly waiting: number;
  /** The jobs that are not yet due, because of a delay or a backoff. */
  readonly delayed: number;
  /** The jobs that a worker has claimed. */
  readonly active: number;
  /** The jobs that were set aside. */
  readonly failed: number;
}

/** A job that was set aside. It stays until it is retried or removed. */
export interface FailedJob<T> {
  readonly id: string;
  /** The job's value; undefined if the codec rejects the payload. */
  readonly value: T | undefined;
  /** The number of attempts that the job has had. */
  readonly attempts: number;
  /** The first 1,000 characters of its last error and that error's causes. */
  readonly error: string;
  /** The first 4,000 characters of the stack traces of that error and its causes; empty without any. */
  readonly stack: string;
  readonly failedAt: Date;
}

/** The state of a job that is not completed: `waiting`, `delayed`, `active` or `failed`. */
export type JobState = keyof QueueCounts;

/** A job that is not completed, as `get` has found it. */
export type JobInfo<T> = {
  readonly id: string;
  /** The job's value; undefined if the codec rejects the payload. */
  readonly value: T | undefined;
  /** The attempt that is running or comes next, from 1. For a failed job, its last. */
  readonly attempt: number;
  readonly attempts: number;
  readonly priority: number;
} & (
  | { readonly state: Exclude<JobState, "failed">; readonly dueAt: Date }
  | ({ readonly state: "failed" } & Pick<FailedJob<T>, "error" | "stack" | "failedAt">)
);

/**
 * When a schedule adds a job, and the options of that job. It has one of these:
 * - `every`: the period, of at least 1 s. Periods count from 1970, so `"1d"` means each midnight in UTC.
 * - `cron`: an expression for the queue's `cron` function, which also receives `timezone` (default `"UTC"`).
 */
export type ScheduleOptions = Pick<AddOptions, "priority" | "attempts"> &
  (
    | {
        readonly every: Duration;
        readonly cron?: undefined;
        readonly timezone?: undefined;
      }
    | {
        readonly cron: string;
        readonly timezone?: string | undefined;
        readonly every?: undefined;
      }
  );

/** A stored schedule. It has either `everyMs`, or `cron` and `timezone`. */
export interface Schedule<T> {
  readonly name: string;
  /** The job's value; undefined if the codec rejects the payload. */
  readonly value: T | undefined;
  /** The period, in milliseconds. */
  readonly everyMs?: number;
  readonly cron?: string;
  readonly timezone?: string;
  readonly priority: number;
  readonly attempts: number;
  /**
   * The time of the next job. It is in the past while no worker adds that job, and null after the last time
   * that a cron expression matches.
   */
  readonly nextAt: Date | null;
}

/** A durable queue of jobs with values of type `T`. */
export interface Queue<T> {
  /** Adds a job of at most 1 MiB. */
  add<V>(value: Writable<T, V>, options?: AddOptions & Call): Promise<Added>;
  /** Returns this queue inside a transaction, whose commit adds and cancels the jobs. */
  in(tx: Tx<unknown>): TxQueue<T>;
  /**
   * Finds a job. For one that no longer waits where it was added, this reads the keys of the backlog.
   * @returns null if the job is completed, cancelled or unknown
   */
  get(id: string, options?: Call): Promise<JobInfo<T> | null>;
  /**
   * Deletes a waiting or delayed job, and frees its id.
   * @returns false if no such job has this id
   */
  cancel(id: string, options?: Call): Promise<boolean>;
  /**
   * Makes the workers add one job for each period. It replaces the schedule of this name, which has 1 to 100
   * characters, so every process can declare it when it starts.
   */
  schedule<V>(name: string, value: Writable<T, V>, options: ScheduleOptions & Call): Promise<void>;
  /** Lists the schedules by name. The timeout applies to each page. */
  schedules(options?: Call): Listing<Schedule<T>>;
  /**
   * Deletes a schedule, but not the jobs that it has added.
   * @returns false if none has this name
   */
  unschedule(name: string, options?: Call): Promise<boolean>;
  /** Keeps all workers from claiming jobs, until `resume`. Running jobs finish, and jobs can be added. */
  pause(options?: Call): Promise<void>;
  /** Lets the workers claim jobs again after `pause`. */
  resume(options?: Call): Promise<void>;
  /** Returns whether the queue is paused. */
  isPaused(options?: Call): Promise<boolean>;
  /**
   * Runs `handler` for each job. A job is completed when the handler returns, and is retried if it throws.
   * The worker outlasts outages of the cluster. It resolves after `signal` has aborted and the running jobs
   * have finished.
   * @throws KvorumError that retries cannot fix, such as `forbidden`, after the running jobs have finished
   */
  work(handler: (job: Job<T>) => unknown, options?: WorkOptions<T>): Promise<void>;
  /**
   * Counts the jobs on the server. The result is not a snapshot: a job that changes its state meanwhile may
   * count twice, or not at all. The timeout applies to each state.
   */
  counts(options?: Call): Promise<QueueCounts>;
  /** Lists the failed jobs, by partition and id. The timeout applies to each page. */
  failed(options?: Call): Listing<FailedJob<T>>;
  /**
   * Puts a failed job at the end of the queue, with all its attempts.
   * @returns false if none has this id
   */
  retry(id: string, options?: Call): Promise<boolean>;
  /**
   * Deletes a failed job, and frees its id.
   * @returns false if none has this id
   */
  remove(id: string, options?: Call): Promise<boolean>;
}
