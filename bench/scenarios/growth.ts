/**
 * How the cost of a write scales with the amount of data and the number of shards, and differs between
 * builds.
 * @module
 */
import { resolve } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { writeAll } from "../load/bulk.ts";
import type { Environment } from "../report/machine.ts";
import { describeEnvironment } from "../report/report.ts";
import { median } from "../report/statistics.ts";
import { formatNumber, markdownTable } from "../report/table.ts";
import { disableReshaping } from "../servers/admin.ts";
import type { Kvorum } from "../servers/kvorum.ts";
import { cpuUs } from "../servers/proc.ts";
import { isCompleteDataGrowth, isCompleteShardGrowth, type Part, type Settings } from "../settings.ts";
import { measure, type Sample, type ThroughputOptions } from "./throughput.ts";

/** One of the clusters that are compared. */
export interface Size {
  /** The value of the variable: MiB or shards. */
  readonly amount: number;
  readonly shards: number;
  readonly keys: number;
  /** Shown in place of `amount`. */
  readonly name?: string;
  /** The `kvorum` command of another build. */
  readonly main?: string;
}

export interface Growth {
  readonly part: Part;
  /** The name of the variable. */
  readonly title: string;
  /** Describes what is held constant. */
  readonly constant: string;
  readonly nodes: number;
  readonly sizes: readonly Size[];
  readonly valueBytes: number;
  readonly connections: readonly number[];
  /** Whether the run covers everything that its section of docs/benchmarks.md describes. */
  readonly isComplete: boolean;
}

export interface GrowthSample extends Sample {
  readonly amount: number;
}

/** JIT warm-up time. */
const jitWarmUpMs = 20_000;
/** A cluster is idle when it uses less than `coreShare` of a core for `forMs`. */
const rest = { coreShare: 0.25, forMs: 250, looksMax: 240 };

export function dataGrowth(settings: Settings): Growth {
  const { growthMib, shards } = settings;
  const valueBytes = 4096;
  return {
    part: "data-growth",
    title: "data, MiB",
    constant: `${shards} shards`,
    nodes: settings.growthNodes,
    sizes: growthMib.map((amount) => ({ amount, shards, keys: Math.ceil((amount * 2 ** 20) / valueBytes) })),
    valueBytes,
    connections: [64],
    isComplete: isCompleteDataGrowth(settings),
  };
}

export function shardGrowth(settings: Settings): Growth {
  const { growthShards, keys, valueBytes, connections } = settings;
  return {
    part: "shard-growth",
    title: "shards",
    constant: `${formatNumber(keys)} keys`,
    nodes: settings.growthNodes,
    sizes: growthShards.map((shards) => ({ amount: shards, shards, keys })),
    valueBytes,
    connections,
    isComplete: isCompleteShardGrowth(settings),
  };
}

/** Compares this build with the one in `--baseline`, or with itself, which shows the noise. */
export function buildComparison(settings: Settings): Growth {
  const { baseline, shards, keys, valueBytes, growthNodes } = settings;
  const other = baseline === undefined ? {} : { main: resolve(baseline, "dist/node/main.js") };
  return {
    part: "builds",
    title: "build",
    constant: `${shards} shards and ${formatNumber(keys)} keys`,
    nodes: growthNodes,
    sizes: [
      { amount: 1, name: "baseline", shards, keys, ...other },
      { amount: 2, name: "this one", shards, keys },
    ],
    valueBytes,
    connections: [64],
    isComplete: false,
  };
}

/**
 * Runs one cluster of each size at once and measures them in turns, so that the machine's drift affects all
 * alike.
 */
export async function measureGrowth(
  { title, sizes, valueBytes, connections }: Growth,
  start: (size: Size) => Promise<Kvorum>,
  options: ThroughputOptions,
): Promise<readonly GrowthSample[]> {
  const clusters: { amount: number; kvorum: Kvorum; load: ThroughputOptions }[] = [];
  for (const size of sizes) {
    const { amount, keys } = size;
    options.log(`${title} ${amount}: writing ${keys} keys`);
    const kvorum = await start(size);
    const load = { ...options, keys, valueBytes };
    await disableReshaping(kvorum);
    await writeAll({ hosts: kvorum.hosts, keys, valueBytes });
    await measureWrites(kvorum, 64, 0, { ...load, measureMs: jitWarmUpMs });
    clusters.push({ amount, kvorum, load });
  }
  const samples: GrowthSample[] = [];
  for (let repetition = 1; repetition <= options.repetitions; repetition++) {
    for (const count of connections) {
      for (const { amount, kvorum, load } of repetition % 2 === 1 ? clusters : clusters.toReversed()) {
        const sample = await measureWrites(kvorum, count, repetition, load);
        options.log(`${title} ${amount}, ${count} connections: ${Math.round(sample.serverCpuUs)} µs/op`);
        samples.push({ ...sample, amount });
      }
    }
  }
  return samples;
}

/** Includes the CPU time of the compactions that follow the writes. */
async function measureWrites(
  kvorum: Kvorum,
  connections: number,
  repetition: number,
  load: ThroughputOptions,
): Promise<Sample> {
  const sample = await measure(kvorum, "put", connections, { ...load, repetition, newKeysFrom: load.keys });
  const compactionUs = await cpuUsUntilIdle(kvorum.pids());
  return { ...sample, serverCpuUs: sample.serverCpuUs + compactionUs / sample.operations };
}

async function cpuUsUntilIdle(pids: readonly number[]): Promise<number> {
  const startUs = cpuUs(pids);
  for (let look = 0; look < rest.looksMax; look++) {
    const beforeUs = cpuUs(pids);
    await delay(rest.forMs);
    if (cpuUs(pids) - beforeUs < rest.coreShare * rest.forMs * 1000) break;
  }
  return cpuUs(pids) - startUs;
}

export interface GrowthRun {
  readonly environment: Environment;
  readonly version: string;
  readonly growth: Growth;
  readonly repetitions: number;
  readonly seconds: number;
  readonly samples: readonly GrowthSample[];
}

export function growthReport({
  environment,
  version,
  growth,
  repetitions,
  seconds,
  samples,
}: GrowthRun): string {
  const about = [
    ...describeEnvironment(environment),
    `- kvorum ${version} with ${growth.constant} on ${growth.nodes === 1 ? "one node" : "three nodes, each of which holds all the data"}`,
    `- values of ${growth.valueBytes} bytes overwritten, ${repetitions} × ${seconds} s in each cluster, in turns`,
  ];
  const rows = growth.connections.flatMap((count) => {
    const of = (size: Size | undefined): readonly Sample[] =>
      samples.filter(({ connections, amount }) => connections === count && amount === size?.amount);
    return growth.sizes.map((size) => [
      String(count),
      size.name ?? formatNumber(size.amount),
      ...figures(of(size), of(growth.sizes[0])),
    ]);
  });
  const titles = [
    "connections",
    growth.title,
    "PUT/s",
    "p50 ms",
    "p99 ms",
    "server CPU µs/op",
    "CPU ÷ first row",
  ];
  const columns = titles.map((title) => ({ title }));
  return `${about.join("\n")}\n\n${markdownTable(columns, rows)}`;
}

function figures(samples: readonly Sample[], first: readonly Sample[]): readonly string[] {
  const middle = (field: "perSecond" | "p50Us" | "p99Us"): number =>
    median(samples.map((sample) => sample[field]));
  return [
    formatNumber(middle("perSecond")),
    formatNumber(middle("p50Us") / 1000, 1),
    formatNumber(middle("p99Us") / 1000, 1),
    formatNumber(meanCpuUs(samples)),
    formatNumber(meanCpuUs(samples) / meanCpuUs(first), 2),
  ];
}

/** The mean over all writes. A median would omit compactions, which are rare and large. */
function meanCpuUs(samples: readonly Sample[]): number {
  const totalUs = samples.reduce((sum, { serverCpuUs, operations }) => sum + serverCpuUs * operations, 0);
  return totalUs / samples.reduce((sum, { operations }) => sum + operations, 0);
}
