import type { Duration, Writable } from "../base/types.ts";

export interface QueueOptions {
  /**
   * The number of partitions, up to 64, over which this process spreads the jobs that it adds. Each can be in
   * another shard. Workers serve the highest number that any process has used. Default: 1.
   */
  readonly partitions?: number | undefined;
  /**
   * Precedes the queue's keys, for a token that is limited to a prefix. It is part of the queue's identity.
   */
  readonly prefix?: string | undefined;
}

export interface AddOptions {
  /** The job starts no earlier than this much later. At most 3,650 days. */
  readonly delay?: Duration | undefined;
  /** How often the job may run before it is set aside as failed. Default: 10. */
  readonly attempts?: number | undefined;
  /**
   * 1 to 128 characters. A later job with the same id is dropped until `idTtl` after this one is due, whether
   * or not this one has run by then. `remove` frees the id.
   */
  readonly id?: string | undefined;
  /** Default: 24 hours. */
  readonly idTtl?: Duration | undefined;
}

/** A queue inside a transaction. */
export interface TxQueue<T> {
  /** Adds a job if the transaction commits. A duplicate `id` drops only the job. */
  add<V>(value: Writable<T, V>, options?: AddOptions): void;
}
