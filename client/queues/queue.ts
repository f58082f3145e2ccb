import { addChecks } from "../arguments/check.ts";
import type { Call, Listing } from "../base/types.ts";
import { Deadline } from "../requests/deadline.ts";
import { type Operation, op, when } from "../requests/operations.ts";
import { listingOf } from "../requests/scan.ts";
import { addSpans, type Subject } from "../requests/space.ts";
import { txQueue } from "../transactions/callback/jobs.ts";
import type { Tx, WholeKeys } from "../transactions/callback/types.ts";
import { TxRoot } from "../transactions/callback/view.ts";
import { guardWrites, outsideTransaction } from "../transactions/outside-writes.ts";
import { sendTransaction } from "../transactions/txn.ts";
import { methods } from "./arguments.ts";
import type { OpenQueue } from "./context.ts";
import { listFailed, removeFailed, retryFailed } from "./failed.ts";
import { countJobs, getJob } from "./inspect.ts";
import { partitionsMax, pausedKey } from "./jobs/layout.ts";
import type { QueueStore } from "./jobs/store.ts";
import type { AddOptions, TxQueue } from "./jobs/types.ts";
import { declareSchedule, deleteSchedule, listSchedules } from "./schedules.ts";
import type {
  Added,
  FailedJob,
  Job,
  JobInfo,
  Queue,
  QueueCounts,
  Schedule,
  ScheduleOptions,
  WorkOptions,
} from "./types.ts";
import { work } from "./worker.ts";

/** Implements `Queue`. */
export class JobQueue<T> implements Queue<T> {
  readonly #queue: OpenQueue<T>;

  static {
    const subjectOf = (queue: JobQueue<unknown>): Subject => {
      const { space, name } = queue.#queue.store;
      return { ...space, collection: name };
    };
    addSpans(JobQueue.prototype, subjectOf, "method", [
      "get",
      "cancel",
      "retry",
      "remove",
      "counts",
      "schedule",
      "unschedule",
      "pause",
      "resume",
      "isPaused",
    ]);
    const writes = ["add", "cancel", "retry", "remove", "schedule", "unschedule", "pause", "resume"] as const;
    guardWrites(JobQueue.prototype, (queue) => queue.#queue.store.space.caller, writes);
    addChecks(JobQueue.prototype, "", (queue) => queue.#queue.store.space.caller, methods);
  }

  constructor(client: WholeKeys, store: QueueStore<T>) {
    this.#queue = { client, store };
  }

  add(value: T, all: AddOptions & Call = {}): Promise<Added> {
    const { delay, attempts, id: ownId, idTtl, priority, ...call } = all;
    const { client, store } = this.#queue;
    return store.traceAdd(false, async (span) => {
      const deadline = new Deadline(store.space.caller, call);
      const prepare = store.beginAdd(all);
      const payload = await store.encode(value);
      await prepare(call);
      const { id, writes } = store.addition(payload, all, span);
      const [{ key, codec }] = writes;
      // A plain put costs the server much less than a transaction.
      if (!ownId) return { id, added: (await client.at("", codec).put(key, "", deadline.call())).ok };
      const then = writes.map(({ key: own, ...put }) => op.put(own, "", put));
      const transaction = { if: [when.absent(store.idKey(id))], then };
      const { succeeded } = await sendTransaction(store.space, transaction, true, deadline.call());
      return { id, added: succeeded };
    });
  }

  in<V>(tx: Tx<V>): TxQueue<T> {
    const { store } = this.#queue;
    const whole = TxRoot.unprefixed(tx, store.space.keyspace, store.prefixOf(0));
    return txQueue(TxRoot.bufferOf(tx), whole, store);
  }

  get(id: string, call: Call = {}): Promise<JobInfo<T> | null> {
    return getJob(this.#queue, id, call);
  }

  cancel(id: string, call?: Call): Promise<boolean> {
    return this.#queue.client.transaction((tx) => this.in(tx).cancel(id), call);
  }

  schedule(name: string, value: T, options: ScheduleOptions & Call): Promise<void> {
    return declareSchedule(this.#queue, name, value, options);
  }

  schedules(call?: Call): Listing<Schedule<T>> {
    return listingOf(() => listSchedules(this.#queue, call));
  }

  unschedule(name: string, call?: Call): Promise<boolean> {
    return deleteSchedule(this.#queue, name, call);
  }

  async pause(call?: Call): Promise<void> {
    await this.#changePaused((key) => op.put(key, ""), call);
  }

  async resume(call?: Call): Promise<void> {
    await this.#changePaused((key) => op.delete(key), call);
  }

  async isPaused(call?: Call): Promise<boolean> {
    const { client, store } = this.#queue;
    return (await client.get(store.prefixOf(0) + pausedKey, call)) !== null;
  }

  work(handler: (job: Job<T>) => unknown, options: WorkOptions<T> = {}): Promise<void> {
    return this.#queue.store.space.caller.tracer.untraced(() =>
      outsideTransaction(() => work(this.#queue, handler, options)),
    );
  }

  counts(call?: Call): Promise<QueueCounts> {
    return countJobs(this.#queue, call);
  }

  failed(call?: Call): Listing<FailedJob<T>> {
    return listingOf(() => listFailed(this.#queue, call));
  }

  retry(id: string, call?: Call): Promise<boolean> {
    return retryFailed(this.#queue, id, call);
  }

  remove(id: string, call?: Call): Promise<boolean> {
    return removeFailed(this.#queue, id, call);
  }

  /**
   * Each partition has its own key, so that a claim checks it within one shard. That includes the partitions
   * which a producer may start to use during the pause.
   */
  #changePaused(change: (key: string) => Operation<unknown>, call?: Call): Promise<unknown> {
    const { space, prefixOf } = this.#queue.store;
    const then = Array.from({ length: partitionsMax }, (_, i) => change(prefixOf(i) + pausedKey));
    return sendTransaction(space, { then }, true, call);
  }
}
