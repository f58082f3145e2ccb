import type { Environment } from "../../report/machine.ts";
import { describeEnvironment } from "../../report/report.ts";
import { median, medianRatio } from "../../report/statistics.ts";
import { formatNumber, markdownTable } from "../../report/table.ts";
import type { Contender } from "../client/application.ts";
import { describeContenders, describeFailures } from "../client/report.ts";
import { type ServiceOptions, type ServiceSample, serviceClients } from "./measure.ts";

export interface ServiceRun extends ServiceOptions {
  readonly environment: Environment;
  readonly contenders: readonly Contender[];
  readonly shards: number;
  /** In the order of their turns. */
  readonly samples: readonly ServiceSample[];
}

const figures = [
  { title: "GET p50 ms", name: "getP50Us", unit: 1000, decimals: 2 },
  { title: "PUT p50 ms", name: "putP50Us", unit: 1000, decimals: 2 },
  { title: "GET p99 ms", name: "getP99Us", unit: 1000, decimals: 1 },
  { title: "PUT p99 ms", name: "putP99Us", unit: 1000, decimals: 1 },
  { title: "server CPU µs/call", name: "serverCpuUs", unit: 1, decimals: 0 },
  { title: "wake-ups/call", name: "wakeUps", unit: 1, decimals: 1 },
  { title: "client CPU µs/call", name: "clientCpuUs", unit: 1, decimals: 0 },
  { title: "late start p99 ms", name: "lateP99Us", unit: 1000, decimals: 1 },
] as const;

export function serviceReport(run: ServiceRun): string {
  const { samples, keys, valueBytes, serviceWarmUpSeconds, serviceTurns, serviceSeconds } = run;
  return [
    ...describeEnvironment(run.environment),
    describeContenders(run.contenders, run.shards),
    `- ${serviceClients} clients, 80 % GET and 20 % PUT, ${valueBytes}-byte values, ${formatNumber(keys)} keys drawn uniformly`,
    `- new clusters for each rate; ${serviceWarmUpSeconds} s of warm-up at that rate, then ${serviceTurns} × ${serviceSeconds} s`,
    ...describeFailures(samples),
    "",
    serviceTable(samples),
  ].join("\n");
}

/** For each rate, a row of medians for each system, and a row of ratios for each other system. */
export function serviceTable(samples: readonly ServiceSample[]): string {
  const rows = [...new Set(samples.map(({ perSecond }) => perSecond))].flatMap((rate) => {
    const own = samples.filter(({ perSecond }) => perSecond === rate);
    const systems = [...new Set(own.map(({ system }) => system))];
    const turns = (of: string, { name }: (typeof figures)[number]): number[] =>
      own.filter(({ system }) => system === of).map((sample) => sample[name]);
    const medians = systems.map((system) => [
      system,
      ...figures.map((figure) => formatNumber(median(turns(system, figure)) / figure.unit, figure.decimals)),
    ]);
    const rivals = systems.includes("kvorum") ? systems.filter((system) => system !== "kvorum") : [];
    const ratios = rivals.map((rival) => [
      `kvorum ÷ ${rival}`,
      ...figures.map((figure) => formatNumber(medianRatio(turns("kvorum", figure), turns(rival, figure)), 2)),
    ]);
    return [...medians, ...ratios].map((row) => [formatNumber(rate), ...row]);
  });
  return markdownTable([{ title: "calls/s" }, { title: "system", align: "left" }, ...figures], rows);
}
