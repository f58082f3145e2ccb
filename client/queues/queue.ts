import * as a from "../arguments/arguments.ts";
import { addChecks, nullable, type Table } from "../arguments/check.ts";
import type { Call, Listing } from "../base/types.ts";
import { Deadline } from "../callbacks/deadline.ts";
import { adding, call, callOptions, integerUpTo, options, shortText, span } from "../jobs/arguments.ts";
import { errorKey, failedPrefix, formatName, idOf, parseName, partitionsIn } from "../jobs/layout.ts";
import type { QueueStore } from "../jobs/store.ts";
import type { AddOptions, TxQueue } from "../jobs/types.ts";
import { op, when } from "../operations/operations.ts";
import { sendTransaction } from "../operations/transaction.ts";
import { arrayOf } from "../reads/scan.ts";
import { txQueue } from "../transactions/jobs.ts";
import type { Tx } from "../transactions/types.ts";
import { TxRoot } from "../transactions/view.ts";
import { entryOf } from "../values/entry.ts";
import { Partition, type StoredJob } from "./partition.ts";
import type { Added, FailedJob, Job, Queue, QueueClient, QueueCounts, WorkOptions } from "./types.ts";
import { work } from "./worker.ts";

const working: Table<WorkOptions<unknown>> = {
  concurrency: integerUpTo(1e6),
  signal: call.signal,
  ttl: span,
  backoff: span,
  onError: nullable(a.callback),
};

/** Implements `Queue`. */
export class JobQueue<T> implements Queue<T> {
  readonly #client: QueueClient;
  readonly #store: QueueStore<T>;

  static {
    addChecks(JobQueue.prototype, "", (queue) => queue.#store.space.caller.seams.warn, {
      throwing: { failed: { options: callOptions } },
      rejecting: {
        add: { value: a.value, options: options({ ...call, ...adding }) },
        work: { handler: a.callback, options: options(working) },
        counts: { options: callOptions },
        retry: { id: shortText, options: callOptions },
        remove: { id: shortText, options: callOptions },
      },
    });
  }

  constructor(client: QueueClient, store: QueueStore<T>) {
    this.#client = client;
    this.#store = store;
  }

  async add(value: T, all: AddOptions & Call = {}): Promise<Added> {
    const { delay, attempts, id: ownId, idTtl, ...given } = all;
    const store = this.#store;
    const deadline = new Deadline(store.space.caller, given);
    const { id, writes } = await store.addition(await store.encode(value), all, given);
    const [{ key, codec }] = writes;
    // A plain put costs the server much less than a transaction.
    if (!ownId) return { id, added: (await this.#client.at("", codec).put(key, "", deadline.call())).ok };
    const then = writes.map(({ key: own, ...put }) => op.put(own, "", put));
    const transaction = { if: [when.absent(store.idKey(id))], then };
    return { id, added: (await sendTransaction(store.space, transaction, true, deadline.call())).succeeded };
  }

  in(tx: Tx): TxQueue<T> {
    return txQueue(TxRoot.bufferOf(tx), tx.keyspace(this.#store.space.keyspace), this.#store);
  }

  work(handler: (job: Job<T>) => unknown, given: WorkOptions<T> = {}): Promise<void> {
    return work(this.#client, this.#store, handler, given);
  }

  async counts(given?: Call): Promise<QueueCounts> {
    const counts = { waiting: 0, delayed: 0, active: 0, failed: 0 };
    const partitions = await this.#partitions(given);
    const now = `delayed/${this.#store.time()}`;
    // In the order that a job passes through the states, so that one which advances is not missed.
    const ranges = [
      ["delayed", { prefix: "delayed/", start: now }],
      ["waiting", { prefix: "delayed/", end: now }],
      ["waiting", { prefix: "waiting/" }],
      ["active", { prefix: "active/" }],
      ["failed", { prefix: "failed/" }],
    ] as const;
    for (const [state, range] of ranges)
      for (const count of await Promise.all(partitions.map(({ keys }) => keys.count(range, given))))
        counts[state] += count;
    return counts;
  }

  failed(given?: Call): Listing<FailedJob<T>> {
    const list = (): AsyncGenerator<FailedJob<T>> => this.#failed(given);
    return { [Symbol.asyncIterator]: list, toArray: () => arrayOf(list()) };
  }

  retry(id: string, given?: Call): Promise<boolean> {
    return this.#changeFailed(id, given, (partition, job) => {
      const to = `waiting/${formatName({ ...parseName(job.key), time: this.#store.time(), used: 0 })}`;
      return partition.move([{ ...job, to }], given);
    });
  }

  remove(id: string, given?: Call): Promise<boolean> {
    const idKey = this.#store.idKey(id);
    return this.#changeFailed(id, given, async (partition, job) => {
      const owner = await this.#client.get(idKey, given);
      // After its TTL, a later job may have taken the id.
      if (owner?.value === parseName(job.key).nonce) {
        const [key, error] = [partition.prefix + job.key, partition.prefix + errorKey(job.key)];
        const then = [key, error, idKey].map((one) => op.delete(one));
        const transaction = { if: [when.exists(key), when.revision(idKey, owner.revision)], then };
        if ((await sendTransaction(this.#store.space, transaction, true, given)).succeeded) return true;
      }
      return partition.move([job], given);
    });
  }

  async *#failed(given?: Call): AsyncGenerator<FailedJob<T>> {
    const decoding = { codec: this.#store.codec, prefix: "", onInvalid: "skip" } as const;
    for (const { keys, prefix } of await this.#partitions(given))
      for await (const { entries } of keys.scan({ prefix: "failed/" }, given).pages()) {
        const errorKeys = entries.map(({ key }) => prefix + errorKey(key));
        const errors = await this.#client.getMany(errorKeys, given);
        for (const [i, { key, value, revision, contentType }] of entries.entries()) {
          const name = parseName(key);
          yield {
            id: idOf(name),
            value: (await entryOf(key, decoding, { value, revision, contentType }))?.value,
            attempts: name.used,
            error: `${errors[i]?.value ?? ""}`,
            failedAt: new Date(Number(name.time) / 1_000),
          };
        }
      }
  }

  /** An id can fail again after its `idTtl`, so several jobs may have it. */
  async #changeFailed(
    id: string,
    given: Call | undefined,
    change: (partition: Partition, job: StoredJob) => Promise<boolean>,
  ): Promise<boolean> {
    let hasChanged = false;
    for (const partition of await this.#partitions(given))
      for (const job of await partition.keys.scan({ prefix: failedPrefix(id) }, given).toArray())
        if (await change(partition, job)) hasChanged = true;
    return hasChanged;
  }

  /** All partitions that any process has announced. */
  async #partitions(given?: Call): Promise<Partition[]> {
    const { space, prefixOf } = this.#store;
    const records = await this.#client.at(prefixOf(0)).scan({ prefix: "partitions/" }, given).toArray();
    const length = Math.max(1, ...records.map(({ key }) => partitionsIn(key)));
    return Array.from({ length }, (_, i) => new Partition(this.#client, space, prefixOf(i)));
  }
}
