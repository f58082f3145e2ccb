/** The parts of `npm run bench`. Each starts its servers, measures them and returns its report. @module */
import { join } from "node:path";
import { freePorts, root } from "#test/support";
import { type Run, start, startContenders } from "./run.ts";
import { measureArchiver } from "./scenarios/archiver.ts";
import { measureClients } from "./scenarios/client/measure.ts";
import { clientReport } from "./scenarios/client/report.ts";
import { costReport, measureCost } from "./scenarios/crossing/cost.ts";
import { measureRoundTrips } from "./scenarios/crossing/round-trips.ts";
import { dataGrowth, type Growth, growthReport, measureGrowth, shardGrowth } from "./scenarios/growth.ts";
import { measureHistory } from "./scenarios/history/measure.ts";
import { measureLarge } from "./scenarios/large/measure.ts";
import { measureMemory, memoryReport, memoryValueBytes } from "./scenarios/memory.ts";
import { measureOperations } from "./scenarios/operations/measure.ts";
import { operationsReport } from "./scenarios/operations/report.ts";
import { measurePlacement } from "./scenarios/placement/measure.ts";
import { measureQueues, queueReport } from "./scenarios/queue/measure.ts";
import { measureRedis, type RedisTarget, redisReport } from "./scenarios/redis.ts";
import { measureReplace } from "./scenarios/replace/measure.ts";
import { measureReshape } from "./scenarios/reshape/measure.ts";
import { reshapeReport } from "./scenarios/reshape/report.ts";
import { measureFullNode } from "./scenarios/rows/full-node.ts";
import { measureOpenings } from "./scenarios/rows/opening.ts";
import { measureScale, scaleReport, shardsPerNode } from "./scenarios/scale.ts";
import { measureService, type ServiceSample } from "./scenarios/service/measure.ts";
import { serviceReport } from "./scenarios/service/report.ts";
import { measureShards, type ShardsResult } from "./scenarios/shards.ts";
import { shardsReport } from "./scenarios/shards-report.ts";
import { measureIdleOpenings, measureSnapshotsUnderLoad, snapshotsReport } from "./scenarios/snapshots.ts";
import { measureSpace, spaceReport } from "./scenarios/space.ts";
import { measureStart } from "./scenarios/start/measure.ts";
import { measureTenants } from "./scenarios/tenants.ts";
import type { ThroughputOptions } from "./scenarios/throughput.ts";
import { measureWatchers, watchersReport } from "./scenarios/watchers.ts";
import { describeSplits } from "./servers/admin.ts";
import { canSetQuotas } from "./servers/cpu-quota.ts";
import type { Kvorum } from "./servers/kvorum.ts";
import { redisVersion, startRedis, waitEnvironment } from "./servers/redis.ts";
import { urlOf } from "./servers/served.ts";
import type { PartName } from "./settings.ts";

/** The shard count of the idle cluster on which snapshots are opened. */
const snapshotShards = 1_000;

export const parts: Readonly<Record<PartName, (run: Run) => Promise<string>>> = {
  async service(run) {
    const samples: ServiceSample[] = [];
    // Each rate has new clusters, which no other rate has warmed.
    for (const rate of new Set(run.serviceRates)) {
      const contenders = await startContenders({ ...run, directory: join(run.directory, `${rate}`) });
      samples.push(...(await measureService(contenders, rate, { ...run, keys: run.clientKeys }, run.scope)));
      await run.scope.end();
    }
    return serviceReport(samples);
  },

  async client(run) {
    const options = throughClient({ ...run, seconds: run.clientSeconds });
    const contenders = await startContenders(run);
    const report = clientReport(await measureClients(contenders, options, run.scope));
    const range = contenders.find(({ name, layout }) => name === "kvorum" && layout === "range");
    return range === undefined ? report : `${report}\n\n${await describeSplits(range)}`;
  },

  operations: async (run) =>
    operationsReport(await measureOperations(await startContenders(run), run, run.scope)),

  "round-trips": measureRoundTrips,

  crossing: async (run) => costReport(await measureCost(run)),

  start: (run) => measureStart(throughClient({ ...run, seconds: run.clientSeconds })),

  async redis(run) {
    if (redisVersion() === undefined) return "redis-server and redis-benchmark are not installed.";
    const redisPort = await freePorts(1);
    const kvorum = await start(run, "kvorum", { redisPort });
    const redis = await startRedis(join(run.directory, "redis"), run.scope);
    const targets: readonly RedisTarget[] = [
      { ...kvorum, system: "kvorum", port: redisPort, environment: {} },
      { ...redis, system: "redis", environment: waitEnvironment(root, run.directory) },
    ];
    return redisReport(await measureRedis(targets, { ...run, requests: run.redisRequests }));
  },

  async queue(run) {
    // No other part needs BullMQ.
    const { bullQueues, kvorumQueues } = await import("./scenarios/queue/systems.ts");
    const systems = [kvorumQueues((await start(run, "kvorum")).hosts.map(urlOf))];
    if (redisVersion() !== undefined)
      systems.push(bullQueues((await startRedis(join(run.directory, "redis"), run.scope, 2)).port));
    return queueReport(run.queueJobs, await measureQueues(systems, run));
  },

  async shards(run) {
    const results: ShardsResult[] = [];
    for (const shards of run.shardCounts) {
      run.log(`${shards} shards`);
      const kvorum = await start(run, `${shards}`, { shards, restart: true });
      results.push(await measureShards(kvorum, { ...run, shards, idleMs: run.idleSeconds * 1000 }));
      await run.scope.end();
    }
    return shardsReport(results);
  },

  "shard-growth": (run) => compareSizes(run, shardGrowth(run)),

  "data-growth": (run) => compareSizes(run, dataGrowth(run)),

  async scale(run) {
    if (!canSetQuotas()) return "CPU quotas need write access to the cpu controller of cgroup v1.";
    const options = throughClient(run);
    const ofSize = (nodes: number): Promise<Kvorum> =>
      start(run, `${nodes}`, { nodes, shards: shardsPerNode * nodes });
    return scaleReport(options, await measureScale(ofSize, options, run.scope));
  },

  space: async (run) =>
    spaceReport(await measureSpace(await start(run, "kvorum"), { ...run, bytes: run.spaceMib * 2 ** 20 })),

  async memory(run) {
    const kvorum = await start(run, "kvorum", { nodes: 1, memoryMib: run.memoryMib });
    const keys = Math.ceil((run.memoryDataMib * 2 ** 20) / memoryValueBytes);
    return memoryReport(
      run,
      await measureMemory(kvorum, { ...timed(run), keys, valueBytes: memoryValueBytes }),
    );
  },

  watchers: async (run) => watchersReport(await measureWatchers(await start(run, "kvorum"), timed(run))),

  async snapshots(run) {
    const { puts, openings } = await measureSnapshotsUnderLoad(
      await start(run, "load"),
      run.shards,
      timed(run),
    );
    await run.scope.end();
    const idle = await measureIdleOpenings(
      await start(run, "idle", { shards: snapshotShards }),
      snapshotShards,
    );
    return snapshotsReport({ puts, openings: [...openings, idle] });
  },

  history: (run) => measureHistory(timed(run)),

  archiver: measureArchiver,

  tenants: (run) => measureTenants(run, run.scope),

  reshape: async (run) =>
    reshapeReport(
      await measureReshape({
        ...run,
        bytes: run.reshapeMib * 2 ** 20,
        quietMs: run.reshapeQuietSeconds * 1000,
      }),
    ),

  large: measureLarge,

  opening: measureOpenings,

  "full-node": measureFullNode,

  replace: measureReplace,

  placement: async (run) =>
    measurePlacement({ nodes: run.placementNodes, shards: run.placementShards }, run.log),
};

function timed(run: Run): Run & ThroughputOptions {
  return { ...run, warmUpMs: run.warmUpSeconds * 1000, measureMs: run.seconds * 1000 };
}

/** An application and its connections outlive each measurement, so half of the usual warm-up is enough. */
function throughClient(run: Run): Run & ThroughputOptions {
  return timed({ ...run, keys: run.clientKeys, warmUpSeconds: run.warmUpSeconds / 2 });
}

async function compareSizes(run: Run, growth: Growth): Promise<string> {
  const samples = await measureGrowth(
    growth,
    ({ amount, shards }) => start(run, `${amount}`, { shards, nodes: growth.nodes }),
    timed({ ...run, seconds: run.growthSeconds }),
  );
  return growthReport(growth, samples);
}
