import { byLayout, failureNote } from "../../report/comparison.ts";
import { areFree, coresCell } from "../../report/cores.ts";
import { median, medianRatio } from "../../report/statistics.ts";
import { type Column, formatNumber, markdownTable } from "../../report/table.ts";
import type { OperationSample } from "./measure.ts";
import { type Row, rows } from "./rows.ts";

const figures = [
  { title: "p50 ms", name: "p50Us" },
  { title: "server CPU ms", name: "serverCpuUs" },
] as const;

const besideTitles: Readonly<Record<Row["beside"], string>> = {
  etcd: "etcd",
  put: "PUT",
};

const columns: readonly Column[] = [
  { title: "operation", align: "left" },
  { title: "calls/s" },
  { title: "layout ÷ other", align: "left" },
  ...figures.map(({ title }) => ({ title: `${title} (ratio)` })),
  { title: "cores used" },
];

/** Each cell has Kvorum's median over the turns, and the median of its ratios to the other side. */
export function operationsReport(samples: readonly OperationSample[]): string {
  const lines = [...new Set(samples.map(({ row }) => row))].flatMap((name) => {
    const { title, perSecond = Number.NaN, beside } = rows[name];
    return byLayout(samples.filter(({ row }) => row === name)).flatMap(([layout, own]) => {
      const ours = own.filter(({ system, operation }) => system === "kvorum" && operation === name);
      const others = own.filter(({ system, operation }) => system === "etcd" || operation !== name);
      const baseline = own.filter(({ system }) => system === "baseline");
      const line = (other: string, theirs: readonly OperationSample[]): string[] => [
        title,
        formatNumber(perSecond),
        `${layout} ÷ ${other}`,
        ...cellsOf(ours, theirs),
        coresOf(ours, theirs),
      ];
      return [
        line(besideTitles[beside], others),
        ...(baseline.length > 0 ? [line("baseline", baseline)] : []),
      ];
    });
  });
  return markdownTable(columns, lines) + failureNote(samples);
}

function cellsOf(ours: readonly OperationSample[], theirs: readonly OperationSample[]): readonly string[] {
  return figures.map(({ name }) => {
    const [own = [], other = []] = [ours, theirs].map((turns) => turns.map((turn) => turn[name]));
    return `${formatNumber(median(own) / 1000, 1)} (${formatNumber(medianRatio(own, other), 2)})`;
  });
}

/** The use during Kvorum's turns, unless only the other side's cores were not free. */
function coresOf(ours: readonly OperationSample[], theirs: readonly OperationSample[]): string {
  const [own = [], other = []] = [ours, theirs].map((turns) => turns.map(({ cores }) => cores));
  return coresCell(other.length > 0 && areFree(own) && !areFree(other) ? other : own);
}
