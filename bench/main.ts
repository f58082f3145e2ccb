/** `npm run bench`: starts the systems, measures them and publishes the results. @module */
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { CommanderError } from "commander";
import { freePorts, root, Scope } from "#test/support";
import { type Workload, ycsbWorkloads } from "./load/mixes.ts";
import { describeEnvironment, type Environment, isReproducible, versionOf } from "./report/machine.ts";
import { shardsReport, throughputReport } from "./report/report.ts";
import { replaceSection } from "./report/table.ts";
import { measureBeside } from "./scenarios/beside.ts";
import { checkoutsReport, measureCheckouts } from "./scenarios/checkouts.ts";
import type { Contender } from "./scenarios/client/application.ts";
import { measureClients } from "./scenarios/client/measure.ts";
import { clientReport } from "./scenarios/client/report.ts";
import { type DashboardResult, dashboardReport, measureDashboard } from "./scenarios/dashboard.ts";
import { compareFailover } from "./scenarios/failover-comparison.ts";
import {
  buildComparison,
  dataGrowth,
  type Growth,
  growthReport,
  measureGrowth,
  type Size,
  shardGrowth,
} from "./scenarios/growth.ts";
import { measureHistory } from "./scenarios/history/measure.ts";
import { cleanupMsMax, leasesReport, measureLeases } from "./scenarios/leases.ts";
import { measureMemory, memoryReport } from "./scenarios/memory.ts";
import { measureQueues, queueReport } from "./scenarios/queue/measure.ts";
import { measureRedis, type RedisTarget, redisReport } from "./scenarios/redis.ts";
import { measureReshape } from "./scenarios/reshape/measure.ts";
import { reshapeReport } from "./scenarios/reshape/report.ts";
import { measureScale, scaleReport, shardsFor } from "./scenarios/scale.ts";
import { measureScans, scansReport } from "./scenarios/scans.ts";
import { measureService, type ServiceSample } from "./scenarios/service/measure.ts";
import { serviceReport } from "./scenarios/service/report.ts";
import { measureShards, type ShardsResult } from "./scenarios/shards.ts";
import { measureIdleOpenings, measureSnapshotsUnderLoad, snapshotsReport } from "./scenarios/snapshots.ts";
import { measureSpace, spaceReport } from "./scenarios/space.ts";
import { measureTenants } from "./scenarios/tenants.ts";
import { measureThroughput, type ThroughputOptions } from "./scenarios/throughput.ts";
import { measureTiers } from "./scenarios/tiers/measure.ts";
import { tiersReport, tiersShortfalls } from "./scenarios/tiers/report.ts";
import { measureWatchers, watchersReport } from "./scenarios/watchers.ts";
import { etcdVersion, startEtcd } from "./servers/etcd.ts";
import { type Kvorum, startKvorum } from "./servers/kvorum.ts";
import { redisVersion, startRedis, waitEnvironment } from "./servers/redis.ts";
import { type RunningSystem, urlOf } from "./servers/served.ts";
import {
  hasThroughput,
  isCompleteClient,
  isCompleteDashboard,
  isCompleteHistory,
  isCompleteLeases,
  isCompleteMemory,
  isCompleteQueue,
  isCompleteRedis,
  isCompleteReshape,
  isCompleteScale,
  isCompleteService,
  isCompleteShards,
  isCompleteSnapshots,
  isCompleteTenants,
  isCompleteThroughput,
  isCompleteTiers,
  isCompleteWatchers,
  isCompleteYcsb,
  parseSettings,
  type Settings,
  workloads,
} from "./settings.ts";

const documentPath = join(root, "docs/benchmarks.md");

/** Stops the running servers, however the run ends. */
const scope = new Scope();

/** Prints a line, prefixed with the seconds since the start. */
function log(line: string): void {
  process.stdout.write(`${String(Math.round(performance.now() / 1000)).padStart(4)} s  ${line}\n`);
}

async function run(requested: Settings): Promise<void> {
  if (!existsSync("/proc/self/stat")) throw new Error("CPU and memory are read from /proc: this needs Linux");
  mkdirSync(resolve(requested.data), { recursive: true });
  const directory = mkdtempSync(join(resolve(requested.data), "run-"));
  const onSignal = (): void => {
    void scope.end().finally(() => {
      rmSync(directory, { recursive: true, force: true });
      process.exit(130);
    });
  };
  for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, onSignal);
  try {
    const environment = describeEnvironment(root, directory, requested.seed);
    if (requested.docs && !isReproducible(environment)) {
      log("the working tree is not a clean commit, so docs/benchmarks.md will not be updated");
    }
    const settings = { ...requested, docs: requested.docs && isReproducible(environment) };
    if (settings.only.includes("service")) await runService(settings, directory, environment);
    if (settings.only.includes("client")) await runClient(settings, directory, environment);
    if (settings.only.includes("checkouts")) await runCheckouts(settings, directory, environment);
    if (settings.only.includes("queue")) await runQueue(settings, directory, environment);
    if (settings.only.includes("scale")) await runScale(settings, directory, environment);
    if (hasThroughput(settings)) await runThroughput(settings, directory, environment);
    if (ycsbWorkloads.some((part) => settings.only.includes(part)))
      await runYcsb(settings, directory, environment);
    for (const growth of [dataGrowth(settings), shardGrowth(settings), buildComparison(settings)])
      if (settings.only.includes(growth.part)) await runGrowth(growth, settings, directory, environment);
    if (settings.only.includes("shards")) await runShards(settings, directory, environment);
    if (settings.only.includes("failover")) await runFailover(settings, directory, environment);
    if (settings.only.includes("watchers")) await runWatchers(settings, directory, environment);
    if (settings.only.includes("snapshots")) await runSnapshots(settings, directory, environment);
    if (settings.only.includes("leases")) await runLeases(settings, directory, environment);
    if (settings.only.includes("tiers")) await runTiers(settings, directory, environment);
    if (settings.only.includes("scans")) await runScans(settings, directory, environment);
    if (settings.only.includes("space")) await runSpace(settings, directory, environment);
    if (settings.only.includes("dashboard")) await runDashboard(settings, directory, environment);
    if (settings.only.includes("redis")) await runRedis(settings, directory, environment);
    if (settings.only.includes("reshape")) await runReshape(settings, directory, environment);
    if (settings.only.includes("memory")) await runMemory(settings, directory, environment);
    if (settings.only.includes("history")) await runHistory(settings, directory, environment);
    if (settings.only.includes("tenants")) await runTenants(settings, directory, environment);
  } finally {
    await scope.end();
  }
  // After a failure the directory is kept, for its logs.
  rmSync(directory, { recursive: true, force: true });
}

async function runService(settings: Settings, directory: string, environment: Environment): Promise<void> {
  const options = { ...settings, keys: settings.clientKeys, log };
  const samples: ServiceSample[] = [];
  let contenders: readonly Contender[] = [];
  // Each rate has new clusters, which no other rate has warmed.
  for (const rate of new Set(settings.serviceRates)) {
    contenders = await startContenders(settings, join(directory, `service-${rate}`));
    samples.push(...(await measureService(contenders, rate, options, scope)));
    await scope.end();
  }
  const report = serviceReport({ ...options, environment, contenders, samples });
  publish("service", report, settings.docs && isCompleteService(settings));
}

async function runClient(settings: Settings, directory: string, environment: Environment): Promise<void> {
  const contenders = await startContenders(settings, join(directory, "client"));
  const { clientKeys: keys, clientSeconds: seconds, warmUpSeconds } = settings;
  // The application and its connections outlive each measurement, so half of the usual warm-up is enough.
  const options = { ...measuring({ ...settings, seconds, warmUpSeconds: warmUpSeconds / 2 }, []), keys };
  const samples = await measureClients(contenders, options, scope);
  await scope.end();
  const report = clientReport({ ...options, environment, contenders, samples });
  publish("client", report, settings.docs && isCompleteClient(settings));
}

async function runCheckouts(settings: Settings, directory: string, environment: Environment): Promise<void> {
  const { shards, seconds } = settings;
  const options = { directory: join(directory, "checkouts"), version: versionOf(root), shards, seconds };
  const kvorum = await startKvorum({ ...options, restart: false }, scope);
  const turns = await measureCheckouts(kvorum.hosts.map(urlOf), { ...settings, log });
  await scope.end();
  publish("checkouts", checkoutsReport(environment, options, turns), settings.docs);
}

async function runQueue(settings: Settings, directory: string, environment: Environment): Promise<void> {
  // No other part needs BullMQ.
  const { bullQueues, kvorumQueues } = await import("./scenarios/queue/systems.ts");
  const [{ shards }, version, rival] = [settings, versionOf(root), redisVersion()];
  const options = { directory: join(directory, "queue"), version, shards, restart: false };
  const systems = [kvorumQueues((await startKvorum(options, scope)).hosts.map(urlOf))];
  const versions = [`kvorum ${version} with ${shards} shards on three nodes; one partition`];
  if (rival !== undefined) {
    systems.push(bullQueues((await startRedis(join(directory, "queue-redis"), scope, 2)).port));
    const bullmq = versionOf(join(root, "node_modules/bullmq"));
    versions.push(`BullMQ ${bullmq} on redis ${rival} with two replicas, and \`appendfsync always\` on all`);
  }
  const rates = await measureQueues(systems, { ...settings, log });
  await scope.end();
  const isComplete = rival !== undefined && isCompleteQueue(settings);
  publish("queue", queueReport(environment, versions, settings, rates), settings.docs && isComplete);
}

async function runScale(settings: Settings, directory: string, environment: Environment): Promise<void> {
  const version = versionOf(root);
  const start = (nodes: number): Promise<Kvorum> => {
    const own = join(directory, `scale-${nodes}`);
    return startKvorum({ directory: own, version, nodes, shards: shardsFor(nodes), restart: false }, scope);
  };
  const measured = measuring({ ...settings, warmUpSeconds: settings.warmUpSeconds / 2 }, []);
  const options = { ...measured, keys: settings.clientKeys };
  const samples = await measureScale(start, options, scope);
  await scope.end();
  publish("scale", scaleReport(environment, options, samples), settings.docs && isCompleteScale(settings));
}

async function runThroughput(settings: Settings, directory: string, environment: Environment): Promise<void> {
  const served = await startSystems(settings, directory);
  const options = measuring(settings, workloads);
  const samples = await measureThroughput(served, options);
  const beside = settings.only.includes("beside") ? await measureBeside(served, options) : [];
  await scope.end();
  const report = throughputReport({
    ...options,
    environment,
    versions: served,
    samples,
    beside,
    drawn: "uniformly",
  });
  const section = settings.syncDelayMs === 0 ? "throughput" : "slow-disks";
  publish(section, report, settings.docs && isCompleteThroughput(settings));
}

async function runYcsb(settings: Settings, directory: string, environment: Environment): Promise<void> {
  const served = await startSystems(settings, join(directory, "ycsb"));
  const options = { ...measuring(settings, ycsbWorkloads), valueBytes: settings.ycsbValueBytes };
  const samples = await measureThroughput(served, options);
  await scope.end();
  const run = {
    ...options,
    environment,
    versions: served,
    samples,
    beside: [],
    drawn: "from a Zipfian distribution",
  };
  publish("ycsb", throughputReport(run), settings.docs && isCompleteYcsb(settings));
}

/** Starts three nodes of each selected system. */
async function startSystems(settings: Settings, directory: string): Promise<readonly RunningSystem[]> {
  const { systems, shards, syncDelayMs } = settings;
  const served: RunningSystem[] = [];
  if (systems.includes("kvorum")) {
    const options = {
      directory: join(directory, "kvorum"),
      version: versionOf(root),
      shards,
      restart: false,
      syncDelayMs,
    };
    served.push(await startKvorum(options, scope));
  }
  const version = systems.includes("etcd") ? etcdVersion() : undefined;
  if (version !== undefined) {
    const options = { directory: join(directory, "etcd"), version, syncDelayMs };
    served.push(await startEtcd(options, scope));
  } else if (systems.includes("etcd")) log("etcd is not installed: measuring without it");
  return served;
}

/** Starts the selected systems, and the build of `--baseline`, which is called through its own client. */
async function startContenders(settings: Settings, directory: string): Promise<readonly Contender[]> {
  const { baseline, shards, syncDelayMs } = settings;
  const served = (await startSystems(settings, directory)).map((each) => ({ ...each, name: each.system }));
  if (baseline === undefined) return served;
  const [main, client] = [resolve(baseline, "dist/node/main.js"), resolve(baseline, "dist/client/mod.js")];
  const options = {
    directory: join(directory, "baseline"),
    version: versionOf(baseline),
    shards,
    syncDelayMs,
  };
  const other = await startKvorum({ ...options, main, restart: false }, scope);
  return [...served, { ...other, name: "baseline", client }];
}

/** The measurement options for those of `workloads` that are selected. */
function measuring(settings: Settings, workloads: readonly Workload[]): Settings & ThroughputOptions {
  return {
    ...settings,
    workloads: workloads.filter((workload) => settings.only.includes(workload)),
    warmUpMs: settings.warmUpSeconds * 1000,
    measureMs: settings.seconds * 1000,
    log,
  };
}

async function runGrowth(
  growth: Growth,
  settings: Settings,
  directory: string,
  environment: Environment,
): Promise<void> {
  const version = versionOf(root);
  const start = ({ amount, ...size }: Size): Promise<Kvorum> => {
    const own = join(directory, `${growth.part}-${amount}`);
    return startKvorum({ ...size, directory: own, version, nodes: growth.nodes, restart: false }, scope);
  };
  const { repetitions, growthSeconds: seconds } = settings;
  const samples = await measureGrowth(growth, start, {
    ...measuring(settings, []),
    measureMs: seconds * 1000,
  });
  await scope.end();
  const report = growthReport({ environment, version, growth, repetitions, seconds, samples });
  publish(growth.part, report, settings.docs && growth.isComplete);
}

async function runMemory(settings: Settings, directory: string, environment: Environment): Promise<void> {
  const { shards, memoryMib, memoryDataMib, memoryValueBytes: valueBytes } = settings;
  const version = versionOf(root);
  const options = {
    directory: join(directory, "memory"),
    version,
    nodes: 1,
    shards,
    restart: false,
    memoryMib,
  };
  const keys = Math.ceil((memoryDataMib * 2 ** 20) / valueBytes);
  const phases = await measureMemory(await startKvorum(options, scope), {
    ...measuring(settings, []),
    keys,
    valueBytes,
  });
  await scope.end();
  const report = memoryReport({ ...settings, environment, version, phases });
  publish("memory", report, settings.docs && isCompleteMemory(settings));
}

async function runHistory(settings: Settings, directory: string, environment: Environment): Promise<void> {
  const report = await measureHistory({ ...measuring(settings, []), directory, scope }, environment);
  publish("history", report, settings.docs && isCompleteHistory(settings));
}

async function runTenants(settings: Settings, directory: string, environment: Environment): Promise<void> {
  const options = { ...settings, directory: join(directory, "tenants"), version: versionOf(root), log };
  const report = await measureTenants(options, environment, scope);
  await scope.end();
  publish("tenants", report, settings.docs && isCompleteTenants(settings));
}

async function runShards(settings: Settings, directory: string, environment: Environment): Promise<void> {
  const version = versionOf(root);
  const results: ShardsResult[] = [];
  for (const shards of settings.shardCounts) {
    log(`${shards} shards`);
    const options = { directory: join(directory, `shards-${shards}`), version, shards, restart: true };
    const kvorum = await startKvorum(options, scope);
    const { kills, idleSeconds } = settings;
    results.push(await measureShards(kvorum, { shards, kills, idleMs: idleSeconds * 1000, log }));
    await scope.end();
  }
  const report = shardsReport({ environment, version, idleSeconds: settings.idleSeconds, results });
  publish("shards", report, settings.docs && isCompleteShards(settings));
}

async function runFailover(settings: Settings, directory: string, environment: Environment): Promise<void> {
  const options = { ...settings, directory: join(directory, "failover"), version: versionOf(root), log };
  const report = await compareFailover(options, environment, scope);
  await scope.end();
  publish("failover", report, false);
}

async function runWatchers(settings: Settings, directory: string, environment: Environment): Promise<void> {
  const { shards, seconds, watchers } = settings;
  const version = versionOf(root);
  const options = { directory: join(directory, "watchers"), version, shards, restart: false };
  const kvorum = await startKvorum(options, scope);
  const result = await measureWatchers(kvorum, { watchers, measureMs: seconds * 1000, log });
  await scope.end();
  const report = watchersReport({ environment, version, shards, seconds, result });
  publish("watchers", report, settings.docs && isCompleteWatchers(settings));
}

async function runSnapshots(settings: Settings, directory: string, environment: Environment): Promise<void> {
  const version = versionOf(root);
  const start = (name: string, shards: number): Promise<Kvorum> =>
    startKvorum({ directory: join(directory, `snapshots-${name}`), version, shards, restart: false }, scope);
  const [few, many] = [settings.shards, Math.max(...settings.shardCounts)];
  const { puts, openings } = await measureSnapshotsUnderLoad(
    await start("load", few),
    few,
    measuring(settings, []),
  );
  await scope.end();
  const idle = await measureIdleOpenings(await start("idle", many), many);
  await scope.end();
  const report = snapshotsReport({ ...settings, environment, version, puts, openings: [...openings, idle] });
  publish("snapshots", report, settings.docs && isCompleteSnapshots(settings));
}

async function runLeases(settings: Settings, directory: string, environment: Environment): Promise<void> {
  const options = { directory: join(directory, "leases"), version: versionOf(root), shards: settings.shards };
  const kvorum = await startKvorum({ ...options, restart: false }, scope);
  const cleanups = await measureLeases(kvorum, { ...settings, log });
  await scope.end();
  publish(
    "leases",
    leasesReport(environment, options, cleanups),
    settings.docs && isCompleteLeases(settings),
  );
  const late = cleanups.filter(({ ms }) => ms > cleanupMsMax).map(({ what }) => what);
  if (late.length > 0) throw new Error(`leases: not gone within ${cleanupMsMax} ms: ${late.join("; ")}`);
}

async function runTiers(settings: Settings, directory: string, environment: Environment): Promise<void> {
  const { seed, tiersMib, tiersSeconds, tiersReadsPerSecond: readsPerSecond } = settings;
  const size = { bytes: tiersMib * 2 ** 20, loadMs: tiersSeconds * 1000, readsPerSecond };
  const result = await measureTiers({ ...size, directory: join(directory, "tiers"), seed, log, scope });
  await scope.end();
  publish(
    "tiers",
    tiersReport(environment, versionOf(root), result),
    settings.docs && isCompleteTiers(settings),
  );
  const shortfalls = tiersShortfalls(result);
  if (shortfalls.length > 0) throw new Error(`tiers: ${shortfalls.join("; ")}`);
}

async function runScans(settings: Settings, directory: string, environment: Environment): Promise<void> {
  const version = versionOf(root);
  const options = { directory: join(directory, "scans"), version, shards: settings.shards, restart: false };
  const turns = await measureScans(await startKvorum(options, scope), { ...settings, log });
  await scope.end();
  const isComplete = settings.scansMib >= 64 && settings.scansSeconds >= 15;
  publish("scans", scansReport(environment, version, settings, turns), settings.docs && isComplete);
}

async function runSpace(settings: Settings, directory: string, environment: Environment): Promise<void> {
  const { shards, seed, spaceMib } = settings;
  const version = versionOf(root);
  const options = { directory: join(directory, "space"), version, shards, restart: false };
  const result = await measureSpace(await startKvorum(options, scope), {
    bytes: spaceMib * 2 ** 20,
    seed,
    log,
  });
  await scope.end();
  publish("space", spaceReport(environment, version, result), settings.docs && spaceMib >= 1024);
}

async function runDashboard(settings: Settings, directory: string, environment: Environment): Promise<void> {
  const { shardCounts, dashboardSeconds: seconds } = settings;
  const results: DashboardResult[] = [];
  for (const shards of shardCounts) {
    const own = join(directory, `dashboard-${shards}`);
    const kvorum = await startKvorum(
      { directory: own, version: versionOf(root), shards, restart: false },
      scope,
    );
    results.push(await measureDashboard(kvorum, { shards, measureMs: seconds * 1000, log }, scope));
    await scope.end();
  }
  const report = dashboardReport(environment, seconds, results);
  publish("dashboard", report, settings.docs && isCompleteDashboard(settings));
}

async function runRedis(settings: Settings, directory: string, environment: Environment): Promise<void> {
  const rival = redisVersion();
  if (rival === undefined)
    return log("redis-server and redis-benchmark are not installed: nothing to measure");
  const { shards, repetitions, redisRequests: requests, keys, valueBytes } = settings;
  const version = versionOf(root);
  const redisPort = await freePorts(1);
  const options = {
    directory: join(directory, "kvorum-redis"),
    version,
    shards,
    restart: false,
    redisPort,
  };
  const kvorum = await startKvorum(options, scope);
  const redis = await startRedis(join(directory, "redis"), scope);
  const targets: readonly RedisTarget[] = [
    { ...kvorum, system: "kvorum", port: redisPort, environment: {} },
    { ...redis, system: "redis", environment: waitEnvironment(root, directory) },
  ];
  const measured = { repetitions, requests, keys, valueBytes };
  const samples = await measureRedis(targets, { ...measured, log });
  await scope.end();
  const versions = [
    `kvorum ${version} with ${shards} shards on three nodes, accessed through one`,
    `redis ${rival} with one replica, \`appendfsync always\` on both, and \`WAIT 1\` after each pipeline of writes`,
  ];
  const report = redisReport({ environment, versions, samples, ...measured });
  publish("redis", report, settings.docs && isCompleteRedis(settings));
}

async function runReshape(settings: Settings, directory: string, environment: Environment): Promise<void> {
  const mebibyte = 2 ** 20;
  const limitBytesPerS = settings.reshapeLimitMib * mebibyte;
  const valueBytes = settings.reshapeValueKib * 1024;
  const { reshapeShards: shards, reshapeQuietSeconds: quietSeconds, seed } = settings;
  const result = await measureReshape({
    parts: settings.reshapeParts,
    directory,
    seed,
    bytes: settings.reshapeMib * mebibyte,
    valueBytes,
    shards,
    limitBytesPerS,
    quietMs: quietSeconds * 1000,
    log,
    scope,
  });
  const version = versionOf(root);
  const run = { environment, version, result, shards, valueBytes, limitBytesPerS, quietSeconds };
  publish("reshape", reshapeReport(run), settings.docs && isCompleteReshape(settings));
}

function publish(section: string, report: string, write: boolean): void {
  process.stdout.write(`\n${report}\n\n`);
  if (!write) return;
  const command = ["npm run bench --", ...process.argv.slice(2)].join(" ");
  const text = process.argv.length > 2 ? `- \`${command}\`\n${report}` : report;
  writeFileSync(documentPath, replaceSection(readFileSync(documentPath, "utf8"), section, text));
  log(`written to docs/benchmarks.md, section ${section}`);
}

try {
  await run(parseSettings(process.argv.slice(2)));
} catch (error) {
  if (error instanceof CommanderError) process.exitCode = error.exitCode;
  else {
    process.stderr.write(`bench: ${error instanceof Error ? error.message : String(error)}\n`);
    process.exitCode = 1;
  }
}
