import type { WholeKeys } from "../transactions/callback/types.ts";
import type { QueueStore } from "./jobs/store.ts";
import type { Slots } from "./slots.ts";
import type { Job, Rate } from "./types.ts";
import type { Yielding } from "./yielding.ts";

/** A queue, and the client through which it was opened. */
export interface OpenQueue<T> {
  readonly client: WholeKeys;
  readonly store: QueueStore<T>;
}

/** What the consumers of one call of `work` share. */
export interface Worker<T> extends OpenQueue<T> {
  readonly handler: (job: Job<T>) => unknown;
  readonly slots: Slots;
  readonly yielding: Yielding;
  readonly ttlMs: number;
  readonly backoffMs: number;
  readonly timeoutMs: number | undefined;
  readonly rate: Rate | undefined;
  /** Aborted when the worker is to start no more jobs. */
  readonly stop: AbortSignal;
  /**
   * Passes an error to `onError`, or else logs a warning. It never throws.
   * @param failure - describes the attempt that the error has ended, if any
   */
  readonly report: (error: unknown, job?: Job<T>, failure?: string) => void;
  /** Makes the worker serve at least this many partitions. */
  readonly grow: (partitions: number) => void;
  /** Makes `work` wait for a task. If the task fails, the worker stops with its error. */
  readonly track: (task: Promise<unknown>) => void;
}
