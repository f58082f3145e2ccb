import { failureNote, systemRows } from "../../report/comparison.ts";
import { formatNumber, markdownTable } from "../../report/table.ts";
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
    return systemRows(own, figures).map((row) => [formatNumber(rate), ...row]);
  });
  const columns = [{ title: "calls/s" }, { title: "system", align: "left" } as const, ...figures];
  return markdownTable(columns, rows) + failureNote(samples);
}
