import type { Call, Duration, Keys, Listing, Lock, LockOptions, Value, Writable } from "../base/types.ts";
import type { AddOptions, TxQueue } from "../jobs/types.ts";
import type { Tx, TxOptions } from "../transactions/types.ts";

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
  /** Counts from 1 up to `attempts`. */
  readonly attempt: number;
  readonly attempts: number;
  /** Aborted as soon as another worker may get the job. Stopping the worker does not abort it. */
  readonly signal: AbortSignal;
  /**
   * Completes the job in one transaction with the writes of `callback`, which runs as in `kv.transaction`. It
   * commits only while this worker holds the job, so at most once over all attempts. If the handler calls
   * this and no call succeeds, the attempt has failed.
   * @throws KvorumError `conflict` if the job is lost or already completed; or as `kv.transaction` does
   */
  complete<R = void>(callback?: (tx: Tx) => R | Promise<R>, options?: Call): Promise<R>;
}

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
   * Receives what a handler throws, with its job. Without a job, it receives an invalid payload's error, or
   * one from which the worker recovers by itself. If it throws, `work` stops and rejects. Default: warnings.
   */
  readonly onError?: ((error: unknown, job?: Job<T>) => void) | undefined;
}

export interface QueueCounts {
  /** Due, and not yet claimed. */
  readonly waiting: number;
  /** Not yet due, because of a delay or a backoff. */
  readonly delayed: number;
  /** Claimed by a worker. */
  readonly active: number;
  readonly failed: number;
}

/** A job that was set aside. It stays until it is retried or removed. */
export interface FailedJob<T> {
  readonly id: string;
  /** Undefined if the codec rejects the payload. */
  readonly value: T | undefined;
  /** The attempts that it has had. */
  readonly attempts: number;
  /** The first 1,000 characters of its last error. */
  readonly error: string;
  readonly failedAt: Date;
}

/** A durable queue of jobs with values of type `T` (docs/guides/queues.md). */
export interface Queue<T> {
  /** Adds a job of at most 1 MiB. */
  add<V>(value: Writable<T, V>, options?: AddOptions & Call): Promise<Added>;
  /** Returns this queue inside a transaction, whose commit adds the jobs. */
  in(tx: Tx): TxQueue<T>;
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
  /** Puts a failed job at the end of the queue, with all its attempts. @returns false if none has this id */
  retry(id: string, options?: Call): Promise<boolean>;
  /** Deletes a failed job, and frees its id. @returns false if none has this id */
  remove(id: string, options?: Call): Promise<boolean>;
}

/** What a queue uses of its client. */
export interface QueueClient extends Keys<Value> {
  lock(key: string, options: LockOptions): Promise<Lock>;
  transaction<R>(callback: (tx: Tx) => R | Promise<R>, options?: TxOptions): Promise<R>;
}
