import { failureNote, systemRows } from "../../report/comparison.ts";
import { areFree, coresCell } from "../../report/cores.ts";
import { busyCores, type Headline } from "../../report/headlines.ts";
import { formatNumber, markdownTable } from "../../report/table.ts";
import type { ServiceSample } from "./measure.ts";

const figures = [
  { title: "GET p50 ms", name: "getP50Us", unit: 1000, decimals: 2 },
  { title: "PUT p50 ms", name: "putP50Us", unit: 1000, decimals: 2 },
  { title: "GET p99 ms", name: "getP99Us", unit: 1000, decimals: 1 },
  { title: "PUT p99 ms", name: "putP99Us", unit: 1000, decimals: 1 },
  { title: "server CPU µs/call", name: "serverCpuUs", unit: 1, decimals: 0 },
] as const;

const coresOf = (turns: readonly ServiceSample[]) => turns.map(({ cores }) => cores);

/** For each rate, a row of medians for each system, and rows of ratios for each layout. */
export function serviceReport(samples: readonly ServiceSample[]): string {
  const rows = [...new Set(samples.map(({ perSecond }) => perSecond))].flatMap((rate) => {
    const own = samples.filter(({ perSecond }) => perSecond === rate);
    const lines = systemRows(own, figures, (turns) => coresCell(coresOf(turns)));
    return lines.map((row) => [formatNumber(rate), ...row]);
  });
  const first = [{ title: "calls/s" }, { title: "system", align: "left" } as const];
  return markdownTable([...first, ...figures, { title: "cores used" }], rows) + failureNote(samples);
}

/** The median latencies of the range layout and of etcd, at the lowest rate. */
export function serviceHeadlines(samples: readonly ServiceSample[]): readonly Headline[] {
  const rate = Math.min(...samples.map(({ perSecond }) => perSecond));
  const light = samples.filter(({ perSecond }) => perSecond === rate);
  const ours = light.filter(({ system, layout }) => system === "kvorum" && layout === "range");
  const theirs = light.filter(({ system }) => system === "etcd");
  if (ours.length === 0 || theirs.length === 0) return [];
  const headline = (call: string, name: "getP50Us" | "putP50Us"): Headline => {
    const ms = (turns: readonly ServiceSample[]): number[] => turns.map((turn) => turn[name] / 1000);
    return {
      title: `Median time of a ${call}, at ${formatNumber(rate)} calls a second`,
      unit: "ms",
      turns: ms(ours),
      peer: { name: "etcd", turns: ms(theirs) },
      ...(![ours, theirs].map(coresOf).every(areFree) && { caveat: busyCores }),
    };
  };
  return [headline("read", "getP50Us"), headline("write", "putP50Us")];
}
