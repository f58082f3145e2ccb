/**
 * Jobs a second of `kv.queue` beside BullMQ, by the length of the queue and the number of workers.
 * @module
 */
import { setMaxListeners } from "node:events";
import { median, medianRatio } from "../../report/statistics.ts";
import { formatNumber, markdownTable } from "../../report/table.ts";
import type { BenchQueue, QueueSystem } from "./systems.ts";

const concurrency = 64;
const shortQueue = 1_000;
const workerCounts = [1, 2, 16];

export interface QueueOptions {
  /** The length of the long queue. */
  readonly queueJobs: number;
  /** The jobs of one turn; half as many if each job adds another. */
  readonly queueTurnJobs: number;
  readonly queueRounds: number;
  readonly log: (line: string) => void;
}

/** The jobs a second in each round, by system and case. */
export type QueueRates = ReadonlyMap<string, readonly number[]>;

interface Case {
  readonly name: string;
  readonly queue: BenchQueue;
  readonly workers: number;
  /** Each job adds another, so that the queue keeps its length. */
  readonly refills: boolean;
}

/** @throws Error if a queue does not hold the expected number of jobs at the end */
export async function measureQueues(
  systems: readonly QueueSystem[],
  { queueJobs, queueTurnJobs, queueRounds, log }: QueueOptions,
): Promise<QueueRates> {
  // A turn can run over by the jobs that its workers have claimed.
  const drained = queueRounds * workerCounts.length * (queueTurnJobs + 1_000);
  const sizes = new Map<BenchQueue, number>();
  const steady: Case[] = [];
  const draining: Case[] = [];
  for (const { name, open } of systems) {
    const [short, long] = [open("short"), open("long")];
    sizes.set(short, shortQueue).set(long, name === "kvorum" ? Math.max(queueJobs, drained) : drained);
    steady.push({ name: `${name} short`, queue: short, workers: 1, refills: true });
    if (name === "kvorum") steady.push({ name: `${name} long`, queue: long, workers: 1, refills: true });
    for (const workers of workerCounts)
      draining.push({ name: `${name} ${workers}`, queue: long, workers, refills: false });
  }
  const rates = new Map<string, number[]>();
  try {
    for (const [queue, size] of sizes) {
      await queue.fill(size);
      log(`added ${formatNumber(size)} jobs`);
    }
    // The long queue has its full length until the draining starts. Round 0 is the warm-up.
    for (const cases of [steady, draining])
      for (let round = cases === steady ? 0 : 1; round <= queueRounds; round++)
        for (const one of round % 2 === 0 ? cases : [...cases].reverse()) {
          const { jobs, perSecond } = await runTurn(
            one,
            one.refills ? Math.ceil(queueTurnJobs / 2) : queueTurnJobs,
          );
          log(
            `${round === 0 ? "warm-up" : `round ${round}`}, ${one.name}: ${formatNumber(perSecond)} jobs/s`,
          );
          if (round > 0) rates.set(one.name, [...(rates.get(one.name) ?? []), perSecond]);
          if (!one.refills) sizes.set(one.queue, (sizes.get(one.queue) ?? 0) - jobs);
        }
    for (const [queue, expected] of sizes) {
      const size = await queue.size();
      if (size !== expected) throw new Error(`queue: ${size} jobs are left, not ${expected}`);
    }
  } finally {
    for (const queue of sizes.keys()) await queue.close();
  }
  return rates;
}

/**
 * The time runs from the start of the first job until all workers have stopped, so all jobs are completed.
 */
async function runTurn(
  { queue, workers, refills }: Case,
  wanted: number,
): Promise<{ jobs: number; perSecond: number }> {
  const stop = new AbortController();
  setMaxListeners(workers, stop.signal);
  let [jobs, startMs] = [0, 0];
  const handler = async (): Promise<void> => {
    if (jobs++ === 0) startMs = performance.now();
    if (jobs === wanted) stop.abort();
    if (refills) await queue.add();
  };
  const all = Array.from({ length: workers }, () => queue.work(concurrency / workers, handler, stop.signal));
  await Promise.all(all).finally(() => stop.abort());
  return { jobs, perSecond: (1_000 * jobs) / (performance.now() - startMs) };
}

export function queueReport(queueJobs: number, rates: QueueRates): string {
  const rate = (name: string): string => {
    const own = rates.get(name);
    return own ? formatNumber(median(own)) : "";
  };
  const ratio = (name: string, baseline: string): string => {
    const [own, other] = [rates.get(name), rates.get(baseline)];
    return own && other ? formatNumber(medianRatio(own, other), 2) : "";
  };
  const both = (title: string, name: string): string[] => [
    title,
    rate(`kvorum ${name}`),
    rate(`bullmq ${name}`),
    ratio(`kvorum ${name}`, `bullmq ${name}`),
  ];
  const [short, long] = [formatNumber(shortQueue), formatNumber(queueJobs)];
  const rows = [
    both(`added and completed, ${short} waiting`, "short"),
    both(`added and completed, ${long} waiting`, "long"),
    ...workerCounts.map((count) => both(`completed, workers: ${count}`, `${count}`)),
  ];
  const columns = [
    { title: "jobs/s", align: "left" as const },
    ...["Kvorum", "BullMQ", "ratio"].map((title) => ({ title })),
  ];
  return markdownTable(columns, rows);
}
