/** The command line of `npm run bench`. @module */
import { Command } from "commander";
import { atMost, count, counts, positive, someOf } from "./arguments.ts";
import { keysMax, type System } from "./load/requests.ts";
import { type BalanceCase, balanceCases } from "./scenarios/balance/cases.ts";
import { clientCalls } from "./scenarios/client/measure.ts";
import type { ClientCall } from "./scenarios/client/process.ts";
import { type CrossingCall, crossingCalls } from "./scenarios/crossing/names.ts";
import { type HistoryRow, historyRows, type SteadyCase, steadyCases } from "./scenarios/history/fixture.ts";
import {
  type DiskName,
  diskNames,
  type LargeWorkload,
  largeWorkloads,
  publishedWorkloads,
  type StoreName,
  storeNames,
} from "./scenarios/large/cases.ts";
import { recordsMax } from "./scenarios/large/records.ts";
import { publishedRows, type RowName, rowNames } from "./scenarios/operations/rows.ts";
import { type RedisRow, redisRows } from "./scenarios/redis-rows.ts";
import { type ReplaceCase, replaceCases } from "./scenarios/replace/cases.ts";
import { type Layout, layouts } from "./servers/kvorum.ts";

/** The parts of docs/benchmarks.md. */
export const mainPartNames = [
  "idle",
  "service",
  "client",
  "operations",
  "round-trips",
  "crossing",
  "redis",
  "shards",
  "shard-growth",
  "data-growth",
  "scale",
  "balance",
  "scripts",
  "space",
  "memory",
  "watchers",
  "snapshots",
  "history",
  "archiver",
  "tenants",
] as const;
/** The parts of docs/benchmarks-large-data.md. */
export const largePartNames = [
  "large",
  "replace",
  "moves",
  "full-node",
  "long-operations",
  "placement",
] as const;

export type PartName = (typeof mainPartNames)[number] | (typeof largePartNames)[number];
/** In the order in which they run. Each has a section in a page. */
export const partNames: readonly PartName[] = [...mainPartNames, ...largePartNames];

export interface Settings {
  readonly only: readonly PartName[];
  readonly systems: readonly System[];
  readonly layouts: readonly Layout[];
  /** A built checkout. */
  readonly baseline?: string;
  readonly repetitions: number;
  readonly seconds: number;
  readonly warmUpSeconds: number;
  readonly keys: number;
  readonly valueBytes: number;
  readonly shards: number;
  readonly kills: number;
  readonly loadProcesses: number;
  readonly syncDelayMs: number;
  readonly seed: number;
  readonly serviceRates: readonly number[];
  readonly serviceWarmUpSeconds: number;
  readonly serviceSeconds: number;
  readonly serviceTurns: number;
  readonly clientCalls: readonly ClientCall[];
  readonly inFlight: readonly number[];
  readonly clientWarmUpSeconds: number;
  readonly clientKeys: number;
  readonly operations: readonly RowName[];
  readonly operationsWarmUpSeconds: number;
  readonly operationsSeconds: number;
  readonly operationsTurns: number;
  readonly crossingCalls: readonly CrossingCall[];
  readonly crossingKeys: number;
  readonly crossingWarmUpSeconds: number;
  readonly crossingSeconds: number;
  readonly crossingTurns: number;
  readonly redisRows: readonly RedisRow[];
  readonly redisRequests: number;
  readonly shardCounts: readonly number[];
  readonly idleSeconds: number;
  readonly growthShards: readonly number[];
  readonly growthMib: readonly number[];
  readonly growthSeconds: number;
  readonly scaleNodes: readonly number[];
  readonly balanceCases: readonly BalanceCase[];
  readonly balanceSeconds: number;
  readonly balanceSteadyMinutes: number;
  readonly spaceMib: number;
  readonly memoryMib: number;
  readonly memoryDataMib: number;
  readonly watchers: number;
  readonly historyRows: readonly HistoryRow[];
  readonly historyCases: readonly SteadyCase[];
  readonly historyTurns: number;
  readonly historyWarmUpSeconds: number;
  readonly historyKeys: number;
  readonly historyEncrypted: boolean;
  readonly archiverShards: readonly number[];
  readonly archiverSeconds: number;
  readonly tenantsRounds: number;
  readonly tenantsSeconds: number;
  readonly placementNodes: number;
  readonly placementShards: number;
  readonly largeStores: readonly StoreName[];
  readonly largeDisks: readonly DiskName[];
  readonly largeWorkloads: readonly LargeWorkload[];
  readonly largeValueBytes: number;
  readonly largeDataMib: number;
  readonly largeMemoryMib: number;
  readonly largeMongodbCacheMib: number;
  readonly largeWarmUpSeconds: number;
  readonly largeSeconds: number;
  readonly largeTurns: number;
  readonly fullNodeRows: number;
  readonly fullNodeSeconds: number;
  readonly longKeys: readonly number[];
  readonly longVersions: number;
  readonly replaceCases: readonly ReplaceCase[];
  readonly replaceKeys: number;
  readonly replaceValueBytes: number;
  readonly replaceRate: number;
  readonly replaceWarmUpSeconds: number;
  readonly replaceQuietSeconds: number;
  readonly movesKeys: number;
  readonly movesRate: number;
  readonly movesTurns: number;
  readonly rowsMemoryMib: number;
  /** The directory for filled stores that outlast the run. */
  readonly keepStores?: string;
  readonly fillOnly: boolean;
  /** The directory for the servers' data during the run. */
  readonly data: string;
  /** The run starts at or below this load average. By default it is a quarter of the cores. */
  readonly loadMax?: number;
  /** A part that takes longer is stopped, and has failed. */
  readonly partMinutesMax: number;
  /** Whether the pages may be written: their text describes only the default settings. */
  readonly docs: boolean;
}

const systems: readonly System[] = ["kvorum", "etcd"];

/** The options that do not change what a part measures. */
const neutral: ReadonlySet<string> = new Set(["only", "data", "partMinutesMax", "docs"]);

/** @throws CommanderError after it has printed a usage error or the help */
export function parseSettings(argv: readonly string[]): Settings {
  const command = new Command("npm run bench --")
    .description(
      "measure Kvorum beside etcd, Redis and MongoDB, and update the benchmark pages and the README",
    )
    .option("--only <PARTS>", `any of ${partNames.join(", ")}`, someOf(partNames), partNames)
    .option("--data <DIR>", "directory for the servers' data, which is removed afterwards", "data/bench")
    .option("--part-minutes-max <N>", "stop a part that takes longer", positive, 60)
    .option("--no-docs", "only print the results, as every flag below implies")
    .option("--load-max <N>", "start at or below this load average (default: cores / 4)", positive)
    .option("--repetitions <N>", "repetitions of each measurement", count, 5)
    .option("--seconds <N>", "length of each measurement", positive, 5)
    .option("--warm-up-seconds <N>", "warm-up before each measurement", positive, 1)
    .option("--keys <N>", `number of keys, at most ${keysMax}`, atMost(keysMax), 100_000)
    .option("--value-bytes <N>", "value size", count, 128)
    .option("--shards <N>", "shard count of a hash keyspace", count, 16)
    .option("--kills <N>", "shards, history: kills per cluster", count, 5)
    .option("--load-processes <N>", "load generator processes", count, 1)
    .option("--seed <N>", "seed for keys and values", count, 1)
    .exitOverride();
  withLargeOptions(withOwnOptions(withCrossingOptions(withPeerOptions(command))));
  const settings = command.parse(argv, { from: "user" }).opts<Settings>();
  if (settings.fillOnly && settings.keepStores === undefined)
    command.error("error: --fill-only needs --keep-stores DIR");
  const given = Object.keys(settings).filter((name) => command.getOptionValueSource(name) === "cli");
  return { ...settings, docs: settings.docs && given.every((name) => neutral.has(name)) };
}

/** For the parts that compare Kvorum with another system. */
function withPeerOptions(command: Command): Command {
  const calls = `client, scale: any of ${clientCalls.join(", ")}`;
  const compared = "service, client, operations";
  return command
    .option("--systems <NAMES>", `${compared}: any of ${systems.join(", ")}`, someOf(systems), systems)
    .option("--layouts <NAMES>", `${compared}: any of ${layouts.join(", ")}`, someOf(layouts), layouts)
    .option(
      "--baseline <DIR>",
      `${compared}, crossing, redis, history, archiver, large, replace, moves: a built checkout`,
    )
    .option("--sync-delay-ms <N>", `${compared}: delay added to every disk sync`, positive, 0)
    .option("--service-rates <N,…>", "service: mean calls per second", counts, [100])
    .option("--service-warm-up-seconds <N>", "service: warm-up of each system at each rate", positive, 20)
    .option("--service-seconds <N>", "service: length of each turn", positive, 10)
    .option("--service-turns <N>", "service: turns of each system", count, 5)
    .option("--client-calls <NAMES>", calls, someOf(clientCalls), clientCalls)
    .option("--in-flight <N,…>", "client: concurrent calls", counts, [256])
    .option("--client-warm-up-seconds <N>", "client, scale: warm-up of each system", positive, 20)
    .option("--client-keys <N>", "service, client, scale, redis: number of keys", atMost(keysMax), 10_000)
    .option(
      "--operations <NAMES>",
      `operations: any of ${rowNames.join(", ")}`,
      someOf(rowNames),
      publishedRows,
    )
    .option("--operations-warm-up-seconds <N>", "operations: warm-up of each row", positive, 6)
    .option("--operations-seconds <N>", "operations: length of each turn", positive, 5)
    .option("--operations-turns <N>", "operations: turns of each system", count, 3)
    .option("--redis-rows <NAMES>", `redis: any of ${redisRows.join(", ")}`, someOf(redisRows), redisRows)
    .option("--redis-requests <N>", "redis: requests per measurement", count, 40_000);
}

function withCrossingOptions(command: Command): Command {
  const calls = `crossing: any of ${crossingCalls.join(", ")}`;
  return command
    .option("--crossing-calls <NAMES>", calls, someOf(crossingCalls), crossingCalls)
    .option("--crossing-keys <N>", "crossing: number of keys, and of accounts", atMost(keysMax), 60_000)
    .option("--crossing-warm-up-seconds <N>", "crossing: warm-up of each call", positive, 12)
    .option("--crossing-seconds <N>", "crossing: length of each turn", positive, 3)
    .option("--crossing-turns <N>", "crossing: turns of each call", count, 3);
}

function withLargeOptions(command: Command): Command {
  const anyOf = (names: readonly string[]): string => `large: any of ${names.join(", ")}`;
  const filled = "full-node, replace";
  const cases = `replace: any of ${replaceCases.join(", ")}`;
  return command
    .option("--large-stores <NAMES>", anyOf(storeNames), someOf(storeNames), storeNames)
    .option("--large-disks <NAMES>", anyOf(diskNames), someOf(diskNames), diskNames)
    .option("--large-workloads <NAMES>", anyOf(largeWorkloads), someOf(largeWorkloads), publishedWorkloads)
    .option("--large-value-bytes <N>", "large: value size", count, 1_000)
    .option("--large-data-mib <N>", "large: size of the keys and values", count, 1_024)
    .option("--large-memory-mib <N>", "large: each node's budget", count, 720)
    .option("--large-mongodb-cache-mib <N>", "large: the cache of each MongoDB server", count, 256)
    .option("--large-warm-up-seconds <N>", "large: warm-up of the first workload", positive, 20)
    .option("--large-seconds <N>", "large: length of each turn", positive, 10)
    .option("--large-turns <N>", "large: turns of each store", count, 2)
    .option("--full-node-rows <N>", "full-node: number of rows", atMost(recordsMax), 100_000_000)
    .option("--full-node-seconds <N>", "full-node: length of YCSB B", positive, 60)
    .option(
      "--long-keys <N,…>",
      "long-operations: one cluster for each number of keys",
      counts,
      [100_000, 1_000_000],
    )
    .option("--long-versions <N>", "long-operations: versions of one key", count, 1_000_000)
    .option("--replace-cases <NAMES>", cases, someOf(replaceCases), replaceCases)
    .option("--replace-keys <N>", "replace: number of keys", atMost(recordsMax), 1_050_000)
    .option("--replace-value-bytes <N>", "replace: value size", count, 1_000)
    .option("--replace-rate <N>", "replace: the service's calls per second", count, 100)
    .option("--replace-warm-up-seconds <N>", "replace: warm-up of the service", positive, 20)
    .option("--replace-quiet-seconds <N>", "replace: the service alone, after the warm-up", positive, 20)
    .option("--moves-keys <N>", "moves: number of keys", atMost(recordsMax), 200_000)
    .option("--moves-rate <N>", "moves: the service's calls per second", count, 200)
    .option("--moves-turns <N>", "moves: turns of each build", count, 3)
    .option("--placement-nodes <N>", "placement: modelled nodes", count, 100)
    .option("--placement-shards <N>", "placement: modelled shards", atMost(65_536), 50_000)
    .option("--rows-memory-mib <N>", `${filled}: the memory budget`, count, 1_024)
    .option("--keep-stores <DIR>", `${filled}: keep the filled stores here, and reuse them`)
    .option("--fill-only", `${filled}: fill the stores, and measure nothing`, false);
}

function withOwnOptions(command: Command): Command {
  const workloads = `history: the workloads of steady, any of ${steadyCases.join(", ")}`;
  const rows = `history: any of ${historyRows.join(", ")}`;
  return command
    .option("--shard-counts <N,…>", "shards: one cluster for each count", counts, [16, 1_000, 10_000])
    .option("--idle-seconds <N>", "idle, shards, watchers: length of the idle measurement", positive, 10)
    .option("--growth-shards <N,…>", "shard-growth: one cluster for each count", counts, [16, 1_000])
    .option("--growth-mib <N,…>", "data-growth: one node for each data size", counts, [100, 2_048])
    .option("--growth-seconds <N>", "shard-growth, data-growth: length of each measurement", positive, 15)
    .option("--scale-nodes <N,…>", "scale: one cluster for each count", counts, [3, 9])
    .option(
      "--balance-cases <NAMES>",
      `balance: any of ${balanceCases.join(", ")}`,
      someOf(balanceCases),
      balanceCases,
    )
    .option("--balance-seconds <N>", "balance: time to adapt", positive, 120)
    .option(
      "--balance-steady-minutes <N>",
      "balance: further load after a join; under 0.1, none",
      positive,
      10,
    )
    .option("--space-mib <N>", "space: size of the JSON values", count, 1_024)
    .option("--memory-mib <N>", "memory, long-operations: a node's budget", count, 512)
    .option("--memory-data-mib <N>", "memory: data size", count, 2_048)
    .option("--watchers <N>", "watchers: number of clients", count, 1_000)
    .option("--history-rows <NAMES>", rows, someOf(historyRows), historyRows)
    .option("--history-cases <NAMES>", workloads, someOf(steadyCases), steadyCases)
    .option("--history-turns <N>", "history: pairs of turns with and without history", count, 16)
    .option("--history-warm-up-seconds <N>", "history: warm-up of each cluster", positive, 12)
    .option("--history-keys <N>", "history: keys to restore", atMost(keysMax), 100_000)
    .option("--history-encrypted", "history: encrypt the backups and archives", false)
    .option("--archiver-shards <N,…>", "archiver: one cluster for each count", counts, [24, 1_000])
    .option("--archiver-seconds <N>", "archiver: length of each turn", positive, 10)
    .option("--tenants-rounds <N>", "tenants: rounds of all cases", count, 3)
    .option("--tenants-seconds <N>", "tenants: length of each case", positive, 8);
}
