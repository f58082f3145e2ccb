/** The command line of `npm run bench`. @module */
import { Command } from "commander";
import { atMost, count, counts, positive, someOf } from "./arguments.ts";
import { type Workload, ycsbWorkloads } from "./load/mixes.ts";
import { keysMax, type System } from "./load/requests.ts";
import type { ReshapePart } from "./scenarios/reshape/measure.ts";

export type Part =
  | Workload
  | "beside"
  | "data-growth"
  | "shard-growth"
  | "shards"
  | "reshape"
  | "watchers"
  | "redis";

export interface Settings {
  readonly only: readonly Part[];
  readonly systems: readonly System[];
  readonly repetitions: number;
  readonly seconds: number;
  readonly warmUpSeconds: number;
  readonly connections: readonly number[];
  readonly keys: number;
  readonly valueBytes: number;
  readonly ycsbValueBytes: number;
  readonly shards: number;
  readonly shardCounts: readonly number[];
  readonly kills: number;
  readonly idleSeconds: number;
  readonly loadProcesses: number;
  readonly syncDelayMs: number;
  readonly growthMib: readonly number[];
  readonly growthShards: readonly number[];
  readonly growthSeconds: number;
  readonly reshapeParts: readonly ReshapePart[];
  readonly reshapeMib: number;
  readonly reshapeShards: number;
  readonly reshapeLimitMib: number;
  readonly reshapeValueKib: number;
  readonly reshapeQuietSeconds: number;
  readonly watchers: number;
  readonly redisRequests: number;
  readonly seed: number;
  /** Where the servers' data goes for the time of the run. */
  readonly data: string;
  /** Whether docs/benchmarks.md is written. */
  readonly docs: boolean;
}

export const workloads: readonly Workload[] = ["put", "get", "stale"];
const throughputParts: readonly Part[] = [...workloads, "beside"];
const parts: readonly Part[] = [
  ...throughputParts,
  ...ycsbWorkloads,
  ...(["data-growth", "shard-growth", "shards", "reshape", "watchers", "redis"] as const),
];
const reshapeParts: readonly ReshapePart[] = ["work", "growth"];
const systems: readonly System[] = ["kvorum", "etcd"];

/** @throws CommanderError for what it does not know, after it has said so; and for --help */
export function parseSettings(argv: readonly string[]): Settings {
  const command = new Command("npm run bench --")
    .description("measures Kvorum, beside etcd where it is installed, and writes docs/benchmarks.md")
    .option("--only <PARTS>", `some of ${parts.join(", ")}`, someOf(parts), parts)
    .option("--systems <NAMES>", `some of ${systems.join(", ")}`, someOf(systems), systems)
    .option("--repetitions <N>", "of each measurement", count, 5)
    .option("--seconds <N>", "length of each measurement", positive, 5)
    .option("--warm-up-seconds <N>", "of load before each measurement", positive, 1)
    .option("--connections <N,…>", "over the three nodes", counts, [64, 256])
    .option("--keys <N>", `at most ${keysMax}`, atMost(keysMax), 100_000)
    .option("--value-bytes <N>", "size of the values", count, 128)
    .option("--ycsb-value-bytes <N>", "size of the values of the parts ycsb-…", count, 1_000)
    .option("--shards <N>", "of the cluster that put, get, stale and ycsb-… run against", count, 16)
    .option("--shard-counts <N,…>", "clusters that are measured for part shards", counts, [16, 1000])
    .option("--kills <N>", "of part shards, for each cluster", count, 5)
    .option("--idle-seconds <N>", "of part shards", positive, 20)
    .option("--load-processes <N>", "that make the load", count, 1)
    .option(
      "--sync-delay-ms <N>",
      `longer takes every disk sync of ${throughputParts.join(", ")}`,
      positive,
      0,
    )
    .option("--growth-mib <N,…>", "of data that part data-growth writes into", counts, [100, 1024])
    .option(
      "--growth-shards <N,…>",
      "of the clusters that part shard-growth writes into",
      counts,
      [3, 16, 1000],
    )
    .option("--growth-seconds <N>", "length of each measurement of these two parts", positive, 15)
    .option(
      "--reshape-parts <NAMES>",
      `some of ${reshapeParts.join(", ")}`,
      someOf(reshapeParts),
      reshapeParts,
    )
    .option("--reshape-mib <N>", "of data that part reshape moves", count, 1024)
    .option("--reshape-shards <N>", "that hold it", count, 64)
    .option("--reshape-limit-mib <N>", "move_bytes_per_s meanwhile", count, 16)
    .option("--reshape-value-kib <N>", "size of its values", count, 64)
    .option("--reshape-quiet-seconds <N>", "without work before each work", positive, 5)
    .option("--watchers <N>", "clients of part watchers", count, 1_000)
    .option("--redis-requests <N>", "of each measurement of part redis", count, 100_000)
    .option("--seed <N>", "of keys and values", count, 1)
    .option(
      "--data <DIR>",
      "for the servers' data, on the disk that is to be measured; removed at the end",
      "data/bench",
    )
    .option("--no-docs", "print only; without it, each complete section of docs/benchmarks.md is written")
    .exitOverride();
  return command.parse(argv, { from: "user" }).opts<Settings>();
}

/** Whether a run shows what its section in the document says it does. */
export function isCompleteThroughput({ only, connections }: Settings): boolean {
  return (
    throughputParts.every((part) => only.includes(part)) && [64, 256].every((n) => connections.includes(n))
  );
}

export function isCompleteYcsb({ only, connections }: Settings): boolean {
  return ycsbWorkloads.every((part) => only.includes(part)) && connections.includes(64);
}

/** Whether any of it is wanted. */
export function hasThroughput({ only }: Settings): boolean {
  return throughputParts.some((part) => only.includes(part));
}

export function isCompleteDataGrowth({ only, growthMib }: Settings): boolean {
  return only.includes("data-growth") && [100, 1024].every((mebibytes) => growthMib.includes(mebibytes));
}

export function isCompleteShardGrowth({ only, growthShards }: Settings): boolean {
  return only.includes("shard-growth") && [3, 16, 1000].every((count) => growthShards.includes(count));
}

export function isCompleteShards({ only, shardCounts }: Settings): boolean {
  return only.includes("shards") && [16, 1000].every((count) => shardCounts.includes(count));
}

export function isCompleteWatchers({ only, watchers }: Settings): boolean {
  return only.includes("watchers") && watchers >= 1_000;
}

export function isCompleteRedis({ only, redisRequests }: Settings): boolean {
  return only.includes("redis") && redisRequests >= 100_000;
}

export function isCompleteReshape(settings: Settings): boolean {
  const { only, reshapeParts: parts, reshapeMib, reshapeShards } = settings;
  const whole = reshapeParts.every((part) => parts.includes(part));
  return only.includes("reshape") && whole && reshapeMib >= 1024 && reshapeShards >= 64;
}
