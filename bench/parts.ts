/** The parts of `npm run bench`. Each starts its servers, measures them and returns its result. @module */

import { join } from "node:path";
import type { PartResult } from "./report/page.ts";
import { type Run, start, startContenders } from "./run.ts";
import { measureArchiver } from "./scenarios/archiver.ts";
import { measureBalance } from "./scenarios/balance/measure.ts";
import { balanceHeadlines, balanceReport } from "./scenarios/balance/report.ts";
import { measureClients } from "./scenarios/client/measure.ts";
import { clientHeadlines, clientReport } from "./scenarios/client/report.ts";
import { costReport, measureCost } from "./scenarios/crossing/cost.ts";
import { measureRoundTrips } from "./scenarios/crossing/round-trips.ts";
import { dataGrowth, type Growth, growthReport, measureGrowth, shardGrowth } from "./scenarios/growth.ts";
import { measureHistory } from "./scenarios/history/measure.ts";
import { measureIdle } from "./scenarios/idle.ts";
import { measureLarge } from "./scenarios/large/measure.ts";
import { measureLongOperations } from "./scenarios/long-operations.ts";
import { measureMemory, memoryReport, memoryValueBytes } from "./scenarios/memory.ts";
import { measureMoves } from "./scenarios/moves/measure.ts";
import { movesReport } from "./scenarios/moves/report.ts";
import { measureOperations } from "./scenarios/operations/measure.ts";
import { operationsReport } from "./scenarios/operations/report.ts";
import { measurePlacement } from "./scenarios/placement/measure.ts";
import { measureRedis } from "./scenarios/redis.ts";
import { measureReplace } from "./scenarios/replace/measure.ts";
import { measureFullNode } from "./scenarios/rows/full-node.ts";
import { measureScale, scaleReport, shardsPerNode } from "./scenarios/scale.ts";
import { measureScripts, scriptsReport } from "./scenarios/scripts.ts";
import { measureService, type ServiceSample } from "./scenarios/service/measure.ts";
import { serviceHeadlines, serviceReport } from "./scenarios/service/report.ts";
import { measureShards, type ShardsResult } from "./scenarios/shards.ts";
import { shardsHeadlines, shardsReport } from "./scenarios/shards-report.ts";
import { measureOpenings, type Openings, snapshotsReport } from "./scenarios/snapshots.ts";
import { measureSpace, spaceReport } from "./scenarios/space.ts";
import { measureTenants } from "./scenarios/tenants.ts";
import type { ThroughputOptions } from "./scenarios/throughput.ts";
import { measureWatchers } from "./scenarios/watchers.ts";
import { describeSplits } from "./servers/admin.ts";
import { canSetQuotas } from "./servers/cpu-quota.ts";
import type { Kvorum } from "./servers/kvorum.ts";
import type { PartName } from "./settings.ts";

/** The shard count of the second cluster on which snapshots are opened. */
const snapshotShards = 1_000;

export const parts: Readonly<Record<PartName, (run: Run) => Promise<PartResult>>> = {
  idle: async (run) => ({ report: await measureIdle(await startContenders(run), run) }),

  async service(run) {
    const samples: ServiceSample[] = [];
    // Each rate has new clusters, which no other rate has warmed.
    for (const rate of new Set(run.serviceRates)) {
      const contenders = await startContenders({ ...run, directory: join(run.directory, `${rate}`) });
      samples.push(...(await measureService(contenders, rate, { ...run, keys: run.clientKeys }, run.scope)));
      await run.scope.end();
    }
    return { report: serviceReport(samples), headlines: serviceHeadlines(samples) };
  },

  async client(run) {
    const contenders = await startContenders(run);
    const samples = await measureClients(contenders, throughClient(run), run.scope);
    const range = contenders.find(({ name, layout }) => name === "kvorum" && layout === "range");
    const splits = range === undefined ? "" : `\n\n${await describeSplits(range)}`;
    return { report: clientReport(samples) + splits, headlines: clientHeadlines(samples) };
  },

  operations: async (run) => ({
    report: operationsReport(await measureOperations(await startContenders(run), run, run.scope)),
  }),

  "round-trips": async (run) => ({ report: await measureRoundTrips(run) }),

  crossing: async (run) => ({ report: costReport(await measureCost(run)) }),

  redis: measureRedis,

  async shards(run) {
    const results: ShardsResult[] = [];
    for (const shards of run.shardCounts) {
      run.log(`${shards} shards`);
      const kvorum = await start(run, `${shards}`, { shards, restart: true });
      results.push(await measureShards(kvorum, { ...run, shards, idleMs: run.idleSeconds * 1000 }));
      await run.scope.end();
    }
    return { report: shardsReport(results), headlines: shardsHeadlines(results) };
  },

  "shard-growth": (run) => compareSizes(run, shardGrowth(run)),

  "data-growth": (run) => compareSizes(run, dataGrowth(run)),

  async scale(run) {
    requireQuotas();
    const options = throughClient(run);
    const ofSize = (nodes: number): Promise<Kvorum> =>
      start(run, `${nodes}`, { nodes, shards: shardsPerNode * nodes });
    const samples = await measureScale(ofSize, options, run.scope);
    return { report: scaleReport(options, samples) };
  },

  async scripts(run) {
    return { report: scriptsReport(await measureScripts(run)) };
  },

  async balance(run) {
    requireQuotas();
    const results = await measureBalance(run);
    return { report: balanceReport(results), headlines: balanceHeadlines(results) };
  },

  async space(run) {
    const kvorum = await start(run, "kvorum");
    return { report: spaceReport(await measureSpace(kvorum, { ...run, bytes: run.spaceMib * 2 ** 20 })) };
  },

  async memory(run) {
    const kvorum = await start(run, "kvorum", { nodes: 1, memoryMib: run.memoryMib });
    const keys = Math.ceil((run.memoryDataMib * 2 ** 20) / memoryValueBytes);
    const peakBytes = await measureMemory(kvorum, { ...timed(run), keys, valueBytes: memoryValueBytes });
    return { report: memoryReport(run, peakBytes) };
  },

  watchers: async (run) => ({ report: await measureWatchers(await start(run, "kvorum"), run) }),

  async snapshots(run) {
    const openings: Openings[] = [];
    for (const shards of [run.shards, snapshotShards]) {
      openings.push(await measureOpenings(await start(run, `${shards}`, { shards }), shards, run));
      await run.scope.end();
    }
    return { report: snapshotsReport(openings) };
  },

  history: async (run) => ({ report: await measureHistory(timed(run)) }),

  archiver: async (run) => ({ report: await measureArchiver(run) }),

  tenants: async (run) => ({ report: await measureTenants(run, run.scope) }),

  large: measureLarge,

  replace: async (run) => ({ report: await measureReplace(run) }),

  moves: async (run) => ({ report: movesReport(await measureMoves(run)) }),

  "full-node": async (run) => ({ report: await measureFullNode(run) }),

  "long-operations": async (run) => ({ report: await measureLongOperations(run) }),

  placement: async (run) => ({
    report: measurePlacement({ nodes: run.placementNodes, shards: run.placementShards }, run.log),
  }),
};

function requireQuotas(): void {
  if (!canSetQuotas()) throw new Error("CPU quotas need write access to the cpu controller of cgroup v1");
}

function timed(run: Run): Run & ThroughputOptions {
  return { ...run, warmUpMs: run.warmUpSeconds * 1000, measureMs: run.seconds * 1000 };
}

/** An application and its connections outlive each measurement, so half of the usual warm-up is enough. */
function throughClient(run: Run): Run & ThroughputOptions {
  return timed({ ...run, keys: run.clientKeys, warmUpSeconds: run.warmUpSeconds / 2 });
}

async function compareSizes(run: Run, growth: Growth): Promise<PartResult> {
  const samples = await measureGrowth(
    growth,
    ({ amount, shards }) => start(run, `${amount}`, { shards, nodes: growth.nodes }),
    timed({ ...run, seconds: run.growthSeconds }),
  );
  return { report: growthReport(growth, samples) };
}
