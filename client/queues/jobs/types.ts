import type { Duration, Writable } from "../../base/types.ts";

/**
 * Evaluates a cron expression, for example by croner:
 * `(expression, after, timezone) => new Cron(expression, { timezone }).nextRun(after)`.
 * @returns the first time later than `after` that matches, or null if there is none
 */
export type CronFunction = (expression: string, after: Date, timezone: string) => Date | null;

/** Options of `queue`. */
export interface QueueOptions {
  /**
   * The number of partitions, up to 64, over which this process spreads the jobs that it adds. Each can be in
   * another shard. Workers serve the highest number that any process has used. Default: 1.
   */
  readonly partitions?: number | undefined;
  /** Precedes the queue's keys: `kv.queue(name, codec, { prefix })` is `kv.at(prefix).queue(name, codec)`. */
  readonly prefix?: string;
  /** Evaluates cron expressions. Both the process that declares such a schedule and the workers need it. */
  readonly cron?: CronFunction | undefined;
}

/** Options of a job. */
export interface AddOptions {
  /** The job starts no earlier than this much later. At most 3,650 days. */
  readonly delay?: Duration | undefined;
  /** How often the job may run before it is set aside as failed. Default: 10. */
  readonly attempts?: number | undefined;
  /**
   * 1 to 128 characters. A later job with the same id is dropped until `idTtl` after this one is due, whether
   * or not this one has run by then. `cancel` and `remove` free the id.
   */
  readonly id?: string | undefined;
  /** How long `id` stays taken after the job is due. Default: 24 hours. */
  readonly idTtl?: Duration | undefined;
  /** Of the jobs that are due, the higher priority starts first. An integer of up to 7 digits. Default: 0. */
  readonly priority?: number | undefined;
}

/** A queue inside a transaction. */
export interface TxQueue<T> {
  /** Adds a job if the transaction commits. A duplicate `id` drops only the job. */
  add<V>(value: Writable<T, V>, options?: AddOptions): void;
  /**
   * Deletes a waiting or delayed job and frees its id, if the transaction commits. If a worker claims the job
   * first, the transaction runs again.
   * @returns false if no such job has this id
   */
  cancel(id: string): Promise<boolean>;
}
