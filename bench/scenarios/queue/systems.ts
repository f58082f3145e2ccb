/** The queues of both systems behind one interface, each through its own client with its defaults. @module */
import { Queue, Worker } from "bullmq";
import { Kvorum } from "#client";

/** About 128 bytes of JSON. */
const payload = { to: "ada@example.com", subject: "Welcome", body: "x".repeat(72) };
/** The jobs that one request of `fill` adds, and the requests in flight. */
const fillJobs = 500;
const fillsInFlight = 4;

export interface BenchQueue {
  add(): Promise<unknown>;
  fill(jobs: number): Promise<void>;
  /** Runs a worker with its own connections until `stop` aborts, and its jobs have finished. */
  work(concurrency: number, handler: () => Promise<unknown>, stop: AbortSignal): Promise<void>;
  /** The jobs in all states. */
  size(): Promise<number>;
  close(): Promise<void>;
}

export interface QueueSystem {
  readonly name: "kvorum" | "bullmq";
  open(queue: string): BenchQueue;
}

export function kvorumQueues(urls: readonly string[]): QueueSystem {
  const kv = new Kvorum({ urls, timeout: "60s" });
  // As long-lived processes would, workers keep their clients from turn to turn.
  const idle: Kvorum[] = [];
  const open = (name: string): BenchQueue => {
    const queue = kv.queue(name);
    return {
      add: () => queue.add(payload),
      fill: (jobs) =>
        fill(jobs, (count) =>
          kv.transaction((tx) => {
            const own = tx.queue(name);
            for (let i = 0; i < count; i++) own.add(payload);
          }),
        ),
      async work(concurrency, handler, signal) {
        const own = idle.pop() ?? new Kvorum(urls);
        await own.queue(name).work(handler, { concurrency, signal, onError: rethrow });
        idle.push(own);
      },
      size: async () => sum(Object.values(await queue.counts())),
      close: () => Promise.resolve(),
    };
  };
  return { name: "kvorum", open };
}

export function bullQueues(port: number): QueueSystem {
  const connection = { host: "127.0.0.1", port };
  const open = (name: string): BenchQueue => {
    // Kvorum keeps no completed jobs either.
    const queue = new Queue(name, { connection, defaultJobOptions: { removeOnComplete: true } });
    return {
      add: () => queue.add("mail", payload),
      fill: (jobs) =>
        fill(jobs, (length) =>
          queue.addBulk(Array.from({ length }, () => ({ name: "mail", data: payload }))),
        ),
      async work(concurrency, handler, stop) {
        const worker = new Worker(name, handler, { connection, concurrency });
        await new Promise((resolve, reject) => {
          stop.addEventListener("abort", resolve);
          worker.on("error", reject);
        }).finally(() => worker.close());
      },
      size: async () => sum(Object.values(await queue.getJobCounts())),
      close: () => queue.close(),
    };
  };
  return { name: "bullmq", open };
}

async function fill(jobs: number, addMany: (count: number) => Promise<unknown>): Promise<void> {
  let left = jobs;
  const sender = async (): Promise<void> => {
    while (left > 0) {
      const count = Math.min(left, fillJobs);
      left -= count;
      await addMany(count);
    }
  };
  await Promise.all(Array.from({ length: fillsInFlight }, sender));
}

function sum(counts: readonly number[]): number {
  return counts.reduce((total, count) => total + count, 0);
}

function rethrow(error: unknown): never {
  throw error;
}
