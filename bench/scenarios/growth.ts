/** Whether a write costs more where there is more data, or where there are more shards. @module */
import { setTimeout as delay } from "node:timers/promises";
import type { Environment } from "../report/machine.ts";
import { describeEnvironment } from "../report/report.ts";
import { median } from "../report/statistics.ts";
import { formatNumber, markdownTable } from "../report/table.ts";
import { Admin } from "../servers/admin.ts";
import type { Kvorum } from "../servers/kvorum.ts";
import { cpuUs } from "../servers/proc.ts";
import { isCompleteDataGrowth, isCompleteShardGrowth, type Part, type Settings } from "../settings.ts";
import { fill, measure, type Sample, type ThroughputOptions } from "./throughput.ts";

/** One of the clusters that are compared. */
export interface Size {
  /** Of what grows. */
  readonly amount: number;
  readonly shards: number;
  readonly keys: number;
}

export interface Growth {
  readonly part: Part;
  /** What grows. */
  readonly title: string;
  /** What stays the same. */
  readonly constant: string;
  readonly sizes: readonly Size[];
  readonly valueBytes: number;
  readonly connections: readonly number[];
  /** Whether it shows what its section of the document says it does. */
  readonly isComplete: boolean;
}

export interface GrowthSample extends Sample {
  readonly amount: number;
}

/** A node compiles its code for so long. */
const compilingMs = 20_000;
/** A cluster rests when it takes less than this share of a core for so long. */
const rest = { coreShare: 0.25, forMs: 250, looksMax: 240 };

export function dataGrowth(settings: Settings): Growth {
  const { growthMib, shards } = settings;
  const valueBytes = 4096;
  return {
    part: "data-growth",
    title: "data, MiB",
    constant: `${shards} shards`,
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
    sizes: growthShards.map((shards) => ({ amount: shards, shards, keys })),
    valueBytes,
    connections,
    isComplete: isCompleteShardGrowth(settings),
  };
}

/** A cluster of each size, all running and measured in turns, so that what drifts on the machine hits them alike. */
export async function measureGrowth(
  { title, sizes, valueBytes, connections }: Growth,
  start: (size: Size) => Promise<Kvorum>,
  options: ThroughputOptions,
): Promise<readonly GrowthSample[]> {
  const clusters: { amount: number; kvorum: Kvorum; load: ThroughputOptions }[] = [];
  for (const size of sizes) {
    const { amount, keys } = size;
    options.say(`${title} ${amount}: writing ${keys} keys`);
    const kvorum = await start(size);
    const load = { ...options, keys, valueBytes };
    await keepShape(kvorum);
    await fill(kvorum, load);
    await measureWrites(kvorum, 64, 0, { ...load, measureMs: compilingMs });
    clusters.push({ amount, kvorum, load });
  }
  const samples: GrowthSample[] = [];
  for (let repetition = 1; repetition <= options.repetitions; repetition++) {
    for (const count of connections) {
      for (const { amount, kvorum, load } of repetition % 2 === 1 ? clusters : clusters.toReversed()) {
        const sample = await measureWrites(kvorum, count, repetition, load);
        options.say(`${title} ${amount}, ${count} connections: ${Math.round(sample.serverCpuUs)} µs/op`);
        samples.push({ ...sample, amount });
      }
    }
  }
  return samples;
}

/** Splits would be measured, too, and at some sizes only. */
async function keepShape(kvorum: Kvorum): Promise<void> {
  const settings = { split_bytes: 2 ** 40, split_qps: 10_000_000, rebalance_enabled: false };
  const { status, body } = await new Admin(kvorum).send("PATCH", "/v1/admin/config", settings);
  if (status !== 200) throw new Error(`the settings were not taken: ${status} ${body}`);
}

/** With the CPU of the compactions that they leave behind. */
async function measureWrites(
  kvorum: Kvorum,
  connections: number,
  repetition: number,
  load: ThroughputOptions,
): Promise<Sample> {
  const sample = await measure(kvorum, "put", connections, { ...load, repetition, newKeysFrom: load.keys });
  const behindUs = await cpuUsUntilRest(kvorum.pids());
  return { ...sample, serverCpuUs: sample.serverCpuUs + behindUs / sample.operations };
}

async function cpuUsUntilRest(pids: readonly number[]): Promise<number> {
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
    `- kvorum ${version} with ${growth.constant} on three nodes, each of which holds all the data`,
    `- values of ${growth.valueBytes} bytes replaced, ${repetitions} × ${seconds} s in each cluster, in turns`,
  ];
  const rows = growth.connections.flatMap((count) => {
    const of = (size: Size | undefined): readonly Sample[] =>
      samples.filter(({ connections, amount }) => connections === count && amount === size?.amount);
    return growth.sizes.map((size) => [
      String(count),
      formatNumber(size.amount),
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
    "÷ the first",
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

/** Over all writes. No median: compactions are few and large, and it would leave them out. */
function meanCpuUs(samples: readonly Sample[]): number {
  const totalUs = samples.reduce((sum, { serverCpuUs, operations }) => sum + serverCpuUs * operations, 0);
  return totalUs / samples.reduce((sum, { operations }) => sum + operations, 0);
}
