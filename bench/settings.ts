/** The command line of `npm run bench`. @module */
import { Command, InvalidArgumentError } from "commander";
import { atMost, count, counts, positive, someOf } from "./arguments.ts";
import { type Workload, ycsbWorkloads } from "./load/mixes.ts";
import { keysMax, type System } from "./load/requests.ts";
import { clientCalls } from "./scenarios/client/measure.ts";
import type { ClientCall } from "./scenarios/client/process.ts";
import { type HistoryRow, historyRows } from "./scenarios/history/fixture.ts";
import type { ReshapePart } from "./scenarios/reshape/measure.ts";
import { tenantsRows } from "./scenarios/tenants.ts";

export type Part =
  | "service"
  | "client"
  | "checkouts"
  | "queue"
  | "scale"
  | Workload
  | "beside"
  | "data-growth"
  | "shard-growth"
  | "builds"
  | "failover"
  | "memory"
  | "history"
  | "shards"
  | "reshape"
  | "watchers"
  | "snapshots"
  | "leases"
  | "dashboard"
  | "tenants"
  | "tiers"
  | "scans"
  | "space"
  | "redis";

export interface Settings {
  readonly only: readonly Part[];
  readonly systems: readonly System[];
  readonly repetitions: number;
  readonly seconds: number;
  readonly warmUpSeconds: number;
  readonly connections: readonly number[];
  readonly serviceRates: readonly number[];
  readonly serviceWarmUpSeconds: number;
  readonly serviceSeconds: number;
  readonly serviceTurns: number;
  readonly clientCalls: readonly ClientCall[];
  readonly inFlight: readonly number[];
  readonly transfersInFlight?: readonly number[];
  readonly clientSeconds: number;
  readonly clientWarmUpSeconds: number;
  readonly clientKeys: number;
  readonly queueJobs: number;
  readonly queueTurnJobs: number;
  readonly queueRounds: number;
  readonly scaleNodes: readonly number[];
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
  readonly growthNodes: number;
  /** A built checkout. */
  readonly baseline?: string;
  readonly memoryMib: number;
  readonly memoryDataMib: number;
  readonly memoryValueBytes: number;
  readonly reshapeParts: readonly ReshapePart[];
  readonly reshapeMib: number;
  readonly reshapeShards: number;
  readonly reshapeLimitMib: number;
  readonly reshapeValueKib: number;
  readonly reshapeQuietSeconds: number;
  readonly tiersMib: number;
  readonly tiersSeconds: number;
  readonly tiersReadsPerSecond: number;
  readonly dashboardSeconds: number;
  readonly watchers: number;
  readonly leases: number;
  readonly blockedLeases: number;
  readonly scansMib: number;
  readonly scansValueBytes: number;
  readonly scansSeconds: number;
  readonly spaceMib: number;
  readonly redisRequests: number;
  readonly historyRows: readonly HistoryRow[];
  readonly historyTurns: number;
  readonly historyWarmUpSeconds: number;
  readonly historyVersions: number;
  readonly historyKeys: number;
  readonly tenantsRows: readonly (typeof tenantsRows)[number][];
  readonly tenantsRounds: number;
  readonly tenantsSeconds: number;
  readonly tenantsTurns: number;
  readonly seed: number;
  /** The directory for the servers' data during the run. */
  readonly data: string;
  /** Whether docs/benchmarks.md is written. */
  readonly docs: boolean;
}

export const workloads: readonly Workload[] = ["put", "put-keyed", "get", "stale"];
const throughputParts: readonly Part[] = [...workloads, "beside"];
const parts: readonly Part[] = [
  "service",
  "client",
  "checkouts",
  "queue",
  "scale",
  ...throughputParts,
  ...ycsbWorkloads,
  ...([
    "data-growth",
    "shard-growth",
    "shards",
    "reshape",
    "watchers",
    "snapshots",
    "leases",
    "tiers",
    "scans",
    "space",
    "redis",
  ] as const),
  "memory",
  "dashboard",
  "history",
  "tenants",
];
/** `builds` and `failover` run only if `--only` names them. */
const namedParts: readonly Part[] = [...parts, "builds", "failover"];
const reshapeParts: readonly ReshapePart[] = ["work", "growth"];
const systems: readonly System[] = ["kvorum", "etcd"];

/** @throws CommanderError after it has printed a usage error or the help */
export function parseSettings(argv: readonly string[]): Settings {
  const command = new Command("npm run bench --")
    .description("measure Kvorum, and etcd if it is installed, and update docs/benchmarks.md")
    .option("--only <PARTS>", `any of ${namedParts.join(", ")}`, someOf(namedParts), parts)
    .option("--systems <NAMES>", `any of ${systems.join(", ")}`, someOf(systems), systems)
    .option("--repetitions <N>", "repetitions of each measurement", count, 5)
    .option("--seconds <N>", "length of each measurement", positive, 5)
    .option("--warm-up-seconds <N>", "warm-up before each measurement", positive, 1)
    .option("--connections <N,…>", "connections, spread over the three nodes", counts, [64, 256])
    .option(
      "--scale-nodes <N,…>",
      "scale: one cluster for each count; the first is the baseline",
      counts,
      [3, 6],
    )
    .option("--dashboard-seconds <N>", "dashboard: length of each measurement", positive, 20)
    .option("--keys <N>", `number of keys, at most ${keysMax}`, atMost(keysMax), 100_000)
    .option("--value-bytes <N>", "value size", count, 128)
    .option("--ycsb-value-bytes <N>", "value size for ycsb-*", count, 1_000)
    .option("--shards <N>", "shard count for put, get, stale and ycsb-*", count, 16)
    .option(
      "--shard-counts <N,…>",
      "shards: one cluster for each count; snapshots: the highest",
      counts,
      [16, 1000],
    )
    .option("--kills <N>", "shards, failover, history: kills per cluster", count, 5)
    .option("--idle-seconds <N>", "shards: length of the idle measurement", positive, 20)
    .option("--load-processes <N>", "load generator processes", count, 1)
    .option(
      "--sync-delay-ms <N>",
      `delay added to every disk sync in ${throughputParts.join(", ")}`,
      positive,
      0,
    )
    .option("--growth-mib <N,…>", "data-growth: one cluster for each data size", counts, [100, 1024])
    .option("--growth-shards <N,…>", "shard-growth: one cluster for each count", counts, [3, 16, 1000])
    .option("--growth-seconds <N>", "data-growth, shard-growth: length of each measurement", positive, 15)
    .option("--watchers <N>", "watchers: number of clients", count, 1_000)
    .option("--redis-requests <N>", "redis: requests per measurement", count, 100_000)
    .option("--seed <N>", "seed for keys and values", count, 1)
    .option(
      "--data <DIR>",
      "directory for the servers' data, on the disk to measure; the data is removed afterwards",
      "data/bench",
    )
    .option(
      "--no-docs",
      "only print the results; by default each complete section of docs/benchmarks.md is updated",
    )
    .exitOverride();
  return withStorageOptions(
    withReshapeOptions(withLeaseOptions(withHistoryOptions(withTenantsOptions(withClientOptions(command))))),
  )
    .parse(argv, { from: "user" })
    .opts<Settings>();
}

function withClientOptions(command: Command): Command {
  return command
    .option("--service-rates <N,…>", "service: mean calls per second", counts, [100, 1_000])
    .option("--service-warm-up-seconds <N>", "service: warm-up of each system at each rate", positive, 20)
    .option("--service-seconds <N>", "service: length of each turn", positive, 6)
    .option("--service-turns <N>", "service: turns of each system", count, 3)
    .option(
      "--client-calls <NAMES>",
      `client, scale: any of ${clientCalls.join(", ")}`,
      someOf(clientCalls),
      clientCalls,
    )
    .option("--in-flight <N,…>", "client: concurrent calls", counts, [1, 64, 256])
    .option("--transfers-in-flight <N,…>", "client: by default 16 and the highest of --in-flight", counts)
    .option("--client-seconds <N>", "client: length of each measurement", positive, 2)
    .option(
      "--client-warm-up-seconds <N>",
      "client, scale: warm-up of each system at the start",
      positive,
      20,
    )
    .option("--queue-jobs <N>", "queue: length of the long queue", count, 1_000_000)
    .option("--queue-turn-jobs <N>", "queue: jobs in each turn", count, 10_000)
    .option("--queue-rounds <N>", "queue: turns of each case", count, 3)
    .option("--client-keys <N>", "service, client, scale: number of keys", atMost(keysMax), 10_000);
}

function withHistoryOptions(command: Command): Command {
  return command
    .option(
      "--history-rows <NAMES>",
      `history: any of ${historyRows.join(", ")}`,
      someOf(historyRows),
      historyRows,
    )
    .option("--history-turns <N>", "history: turns of each build; other rows take fewer", count, 16)
    .option("--history-warm-up-seconds <N>", "history: warm-up of each cluster", positive, 12)
    .option("--history-versions <N>", "history: versions of one key", count, 1_000_000)
    .option("--history-keys <N>", "history: keys to restore and to undo", atMost(keysMax), 200_000);
}

function withTenantsOptions(command: Command): Command {
  return command
    .option(
      "--tenants-rows <NAMES>",
      `tenants: any of ${tenantsRows.join(", ")}`,
      someOf(tenantsRows),
      tenantsRows,
    )
    .option("--tenants-rounds <N>", "tenants: rounds of all cases", count, 2)
    .option("--tenants-seconds <N>", "tenants: length of each case", positive, 8)
    .option("--tenants-turns <N>", "tenants: pairs of turns for the cost of each request", count, 42);
}

function withLeaseOptions(command: Command): Command {
  return command
    .option("--leases <N>", "leases: how many end together", count, 5_000)
    .option("--blocked-leases <N>", "leases: how many wait for a dead shard", count, 600);
}

function withStorageOptions(command: Command): Command {
  const oneOrThree = (text: string): number => {
    if (text !== "1" && text !== "3") throw new InvalidArgumentError("expected 1 or 3");
    return Number(text);
  };
  return command
    .option(
      "--growth-nodes <N>",
      "data-growth, shard-growth, builds: nodes per cluster, 1 or 3",
      oneOrThree,
      3,
    )
    .option(
      "--baseline <DIR>",
      "service, client, builds, failover, history, tenants: a built checkout to compare with",
    )
    .option("--tiers-mib <N>", "tiers: data size", count, 96)
    .option("--tiers-seconds <N>", "tiers: time in which the data is written", positive, 80)
    .option("--tiers-reads-per-second <N>", "tiers: rate of reads", count, 300)
    .option("--scans-mib <N>", "scans: data size", count, 64)
    .option("--scans-value-bytes <N>", "scans: value size", atMost(2 ** 20), 1024)
    .option("--scans-seconds <N>", "scans: length of each turn", positive, 15)
    .option("--space-mib <N>", "space: size of the JSON values", count, 1024)
    .option("--memory-mib <N>", "memory: the node's budget", count, 512)
    .option("--memory-data-mib <N>", "memory: data size", count, 5120)
    .option("--memory-value-bytes <N>", "memory: value size", atMost(2 ** 20), 4096);
}

function withReshapeOptions(command: Command): Command {
  return command
    .option(
      "--reshape-parts <NAMES>",
      `any of ${reshapeParts.join(", ")}`,
      someOf(reshapeParts),
      reshapeParts,
    )
    .option("--reshape-mib <N>", "reshape: data size", count, 1024)
    .option("--reshape-shards <N>", "reshape: shard count", count, 64)
    .option("--reshape-limit-mib <N>", "reshape: move_bytes_per_s", count, 16)
    .option("--reshape-value-kib <N>", "reshape: value size", count, 64)
    .option(
      "--reshape-quiet-seconds <N>",
      "reshape: length of the baseline before each operation",
      positive,
      5,
    );
}

/** Whether the run covers everything that its section of docs/benchmarks.md describes. */
export function isCompleteThroughput({ only, connections }: Settings): boolean {
  return (
    throughputParts.every((part) => only.includes(part)) && [64, 256].every((n) => connections.includes(n))
  );
}

function comparesWithEtcd(settings: Settings): boolean {
  return settings.baseline === undefined && systems.every((system) => settings.systems.includes(system));
}

export function isCompleteService(settings: Settings): boolean {
  return comparesWithEtcd(settings) && [100, 1_000].every((rate) => settings.serviceRates.includes(rate));
}

export function isCompleteClient(settings: Settings): boolean {
  return (
    comparesWithEtcd(settings) &&
    [16, 256].every((count) => settings.transfersInFlight?.includes(count) ?? true) &&
    clientCalls.every((call) => settings.clientCalls.includes(call)) &&
    [1, 64, 256].every((count) => settings.inFlight.includes(count))
  );
}

export function isCompleteScale({ scaleNodes, clientCalls: calls }: Settings): boolean {
  return scaleNodes[0] === 3 && scaleNodes.includes(6) && clientCalls.every((call) => calls.includes(call));
}

export function isCompleteYcsb({ only, connections }: Settings): boolean {
  return ycsbWorkloads.every((part) => only.includes(part)) && connections.includes(64);
}

/** Whether any throughput part is selected. */
export function hasThroughput({ only }: Settings): boolean {
  return throughputParts.some((part) => only.includes(part));
}

export function isCompleteDataGrowth({ only, growthMib }: Settings): boolean {
  return only.includes("data-growth") && growthMib[0] === 100 && Math.max(...growthMib) >= 1024;
}

export function isCompleteMemory({ memoryMib, memoryDataMib }: Settings): boolean {
  return memoryMib === 512 && memoryDataMib >= 5120;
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

export function isCompleteLeases({ leases, blockedLeases }: Settings): boolean {
  return leases >= 5_000 && blockedLeases >= 600;
}

export function isCompleteDashboard({ shardCounts, dashboardSeconds }: Settings): boolean {
  return shardCounts.includes(16) && shardCounts.includes(1_000) && dashboardSeconds >= 20;
}

export function isCompleteSnapshots({ only, shards, shardCounts }: Settings): boolean {
  return only.includes("snapshots") && shards === 16 && Math.max(...shardCounts) === 1000;
}

export function isCompleteHistory(settings: Settings): boolean {
  const { historyRows: rows, historyTurns, historyVersions, historyKeys, baseline } = settings;
  const isFullSize = historyTurns >= 16 && historyVersions >= 1_000_000 && historyKeys >= 200_000;
  return isFullSize && baseline === undefined && historyRows.every((row) => rows.includes(row));
}

export function isCompleteTenants(settings: Settings): boolean {
  const { tenantsRows: rows, tenantsRounds, tenantsSeconds, tenantsTurns, baseline } = settings;
  const isFullSize = tenantsRounds * tenantsSeconds >= 16 && tenantsTurns >= 40;
  return isFullSize && baseline === undefined && tenantsRows.every((row) => rows.includes(row));
}

export function isCompleteQueue({ queueJobs, queueTurnJobs }: Settings): boolean {
  return queueJobs >= 1_000_000 && queueTurnJobs >= 10_000;
}

export function isCompleteTiers({ tiersMib }: Settings): boolean {
  return tiersMib >= 96;
}

export function isCompleteRedis({ only, redisRequests }: Settings): boolean {
  return only.includes("redis") && redisRequests >= 100_000;
}

export function isCompleteReshape(settings: Settings): boolean {
  const { only, reshapeParts: parts, reshapeMib, reshapeShards } = settings;
  const whole = reshapeParts.every((part) => parts.includes(part));
  return only.includes("reshape") && whole && reshapeMib >= 1024 && reshapeShards >= 64;
}
