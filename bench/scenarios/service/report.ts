import { byLayout, failureNote } from "../../report/comparison.ts";
import { median, medianRatio } from "../../report/statistics.ts";
import { formatNumber, markdownTable } from "../../report/table.ts";
import { labelOf } from "../client/application.ts";
import type { ServiceSample } from "./measure.ts";

const figures = [
  { title: "GET p50 ms", name: "getP50Us", unit: 1000, decimals: 2 },
  { title: "PUT p50 ms", name: "putP50Us", unit: 1000, decimals: 2 },
  { title: "GET p99 ms", name: "getP99Us", unit: 1000, decimals: 1 },
  { title: "PUT p99 ms", name: "putP99Us", unit: 1000, decimals: 1 },
  { title: "server CPU µs/call", name: "serverCpuUs", unit: 1, decimals: 0 },
] as const;

/** For each rate, a row of medians for each system, and rows of ratios for each layout. */
export function serviceReport(samples: readonly ServiceSample[]): string {
  const rows = [...new Set(samples.map(({ perSecond }) => perSecond))].flatMap((rate) => {
    const own = samples.filter(({ perSecond }) => perSecond === rate);
    return [...medianRows(own), ...ratioRows(own)].map((row) => [formatNumber(rate), ...row]);
  });
  const columns = [{ title: "calls/s" }, { title: "system", align: "left" } as const, ...figures];
  return markdownTable(columns, rows) + failureNote(samples);
}

function medianRows(samples: readonly ServiceSample[]): readonly string[][] {
  const label = ({ system, layout }: ServiceSample): string => labelOf({ name: system, layout });
  return [...new Set(samples.map(label))].map((system) => {
    const turns = samples.filter((sample) => label(sample) === system);
    const medians = figures.map(({ name, unit, decimals }) =>
      formatNumber(median(turns.map((turn) => turn[name])) / unit, decimals),
    );
    return [system, ...medians];
  });
}

function ratioRows(samples: readonly ServiceSample[]): readonly string[][] {
  return byLayout(samples).flatMap(([layout, own]) => {
    const systems = [...new Set(own.map(({ system }) => system))];
    const turns = (of: string, { name }: (typeof figures)[number]): number[] =>
      own.filter(({ system }) => system === of).map((sample) => sample[name]);
    const rivals = systems.includes("kvorum") ? systems.filter((system) => system !== "kvorum") : [];
    return rivals.map((rival) => [
      `${layout} ÷ ${rival}`,
      ...figures.map((figure) => formatNumber(medianRatio(turns("kvorum", figure), turns(rival, figure)), 2)),
    ]);
  });
}
