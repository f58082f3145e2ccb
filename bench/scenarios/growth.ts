/** How the cost of a write scales with the amount of data and the number of shards. @module */
import { setTimeout as delay } from "node:timers/promises";
import { writeAll } from "../load/bulk.ts";
import { median } from "../report/statistics.ts";
import { formatNumber, markdownTable } from "../report/table.ts";
import { disableReshaping } from "../servers/admin.ts";
import { setWindow, shortWindowMs, untilPruned } from "../servers/history.ts";
import type { Kvorum } from "../servers/kvorum.ts";
import { cpuUs } from "../servers/proc.ts";
import type { Settings } from "../settings.ts";
import { measure, type Sample, type ThroughputOptions } from "./throughput.ts";

/** One of the clusters that are compared. */
export interface Size {
  /** The value of the variable: MiB or shards. */
  readonly amount: number;
  readonly shards: number;
  readonly keys: number;
}

export interface Growth {
  /** The name of the variable. */
  readonly title: string;
  readonly nodes: number;
  readonly sizes: readonly Size[];
  readonly valueBytes: number;
  readonly connections: number;
  /** Whether the window of key history is short. Otherwise the versions would soon exceed the data. */
  readonly isPruned: boolean;
}

export interface GrowthSample extends Sample {
  readonly amount: number;
}

/** JIT warm-up time. */
const jitWarmUpMs = 20_000;
/** A cluster is idle when it uses less than `coreShare` of a core for `forMs`. */
const rest = { coreShare: 0.25, forMs: 250, looksMax: 240 };

export function dataGrowth({ growthMib, shards }: Settings): Growth {
  const valueBytes = 4096;
  const sizes = growthMib.map((amount) => ({
    amount,
    shards,
    keys: Math.ceil((amount * 2 ** 20) / valueBytes),
  }));
  return { title: "data, MiB", nodes: 1, sizes, valueBytes, connections: 64, isPruned: true };
}

export function shardGrowth({ growthShards, keys, valueBytes }: Settings): Growth {
  const sizes = growthShards.map((shards) => ({ amount: shards, shards, keys }));
  return { title: "shards", nodes: 3, sizes, valueBytes, connections: 256, isPruned: false };
}

/**
 * Runs one cluster of each size at once and measures them in turns, so that the machine's drift affects all
 * alike.
 */
export async function measureGrowth(
  growth: Growth,
  start: (size: Size) => Promise<Kvorum>,
  options: ThroughputOptions,
): Promise<readonly GrowthSample[]> {
  const { title, sizes, valueBytes, isPruned } = growth;
  const clusters: { amount: number; kvorum: Kvorum; load: ThroughputOptions }[] = [];
  for (const size of sizes) {
    const { amount, keys } = size;
    options.log(`${title} ${amount}: writing ${keys} keys`);
    const kvorum = await start(size);
    const load = { ...options, keys, valueBytes };
    await disableReshaping(kvorum);
    if (isPruned) await setWindow(kvorum, shortWindowMs);
    await writeAll({ hosts: kvorum.hosts, keys, valueBytes });
    await measureWrites(kvorum, { ...growth, connections: 64 }, 0, { ...load, measureMs: jitWarmUpMs });
    clusters.push({ amount, kvorum, load });
  }
  const samples: GrowthSample[] = [];
  for (let repetition = 1; repetition <= options.repetitions; repetition++) {
    for (const { amount, kvorum, load } of repetition % 2 === 1 ? clusters : clusters.toReversed()) {
      const sample = await measureWrites(kvorum, growth, repetition, load);
      options.log(`${title} ${amount}: ${Math.round(sample.serverCpuUs)} µs/op`);
      samples.push({ ...sample, amount });
    }
  }
  return samples;
}

/** Includes the CPU time of the pruning and the compactions that follow the writes. */
async function measureWrites(
  kvorum: Kvorum,
  { connections, isPruned }: Growth,
  repetition: number,
  load: ThroughputOptions,
): Promise<Sample> {
  const sample = await measure(kvorum, "put", connections, { ...load, repetition, newKeysFrom: load.keys });
  const pids = kvorum.pids();
  const endUs = cpuUs(pids);
  if (isPruned) await untilPruned(kvorum);
  await untilIdle(pids);
  return { ...sample, serverCpuUs: sample.serverCpuUs + (cpuUs(pids) - endUs) / sample.operations };
}

async function untilIdle(pids: readonly number[]): Promise<void> {
  for (let look = 0; look < rest.looksMax; look++) {
    const beforeUs = cpuUs(pids);
    await delay(rest.forMs);
    if (cpuUs(pids) - beforeUs < rest.coreShare * rest.forMs * 1000) break;
  }
}

export function growthReport({ title, sizes }: Growth, samples: readonly GrowthSample[]): string {
  const rows = sizes.map(({ amount }) => {
    const own = samples.filter((sample) => sample.amount === amount);
    return [
      formatNumber(amount),
      formatNumber(median(own.map(({ perSecond }) => perSecond))),
      formatNumber(meanCpuUs(own)),
    ];
  });
  const columns = [title, "PUT/s", "server CPU µs/call"].map((each) => ({ title: each }));
  return markdownTable(columns, rows);
}

/** The mean over all writes. A median would omit compactions, which are rare and large. */
function meanCpuUs(samples: readonly Sample[]): number {
  const totalUs = samples.reduce((sum, { serverCpuUs, operations }) => sum + serverCpuUs * operations, 0);
  return totalUs / samples.reduce((sum, { operations }) => sum + operations, 0);
}
