/** A new cluster, a rolling restart, and a range keyspace that has split under load. @module */
import { entrantsOf, type Run, withContender } from "../../run.ts";
import { describeSplits } from "../../servers/admin.ts";
import { measureClients } from "../client/measure.ts";
import type { ThroughputOptions } from "../throughput.ts";
import { measureStarts } from "./new-cluster.ts";
import { restartReport, splitsReport, startsReport } from "./report.ts";
import { measureRestart, type RestartSample } from "./restart.ts";
import type { StartRow } from "./rows.ts";

type Options = Run & ThroughputOptions;

const rows: Readonly<Record<StartRow, (run: Options) => Promise<string>>> = {
  new: async (run) => startsReport(await measureStarts(run)),

  async restart(run) {
    const samples: RestartSample[] = [];
    for (const entrant of entrantsOf(run).filter(({ name }) => name !== "etcd"))
      samples.push(await withContender(run, entrant, { restart: true }, (one) => measureRestart(one, run)));
    return restartReport(samples);
  },

  splits: (run) =>
    withContender(run, { name: "kvorum", layout: "range" }, {}, (range) =>
      withContender(run, { name: "kvorum", layout: "hash" }, {}, async (hash) => {
        const load = {
          clientCalls: ["put"],
          inFlight: [256],
          clientWarmUpSeconds: run.startWarmUpSeconds,
        } as const;
        const samples = await measureClients([range, hash], { ...run, ...load }, run.scope);
        return splitsReport(samples, await describeSplits(range));
      }),
    ),
};

export async function measureStart(run: Options): Promise<string> {
  const reports: string[] = [];
  for (const row of run.startRows) {
    reports.push(await rows[row](run));
    await run.scope.end();
  }
  return reports.join("\n\n");
}
