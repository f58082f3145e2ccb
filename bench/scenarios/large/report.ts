import { failureNote } from "../../report/comparison.ts";
import { median } from "../../report/statistics.ts";
import { formatNumber, markdownTable } from "../../report/table.ts";
import type { StoreName } from "./cases.ts";
import type { Turn } from "./meter.ts";

/** The turns of each store, in one workload on one disk. */
export interface Row {
  readonly title: string;
  readonly turns: ReadonlyMap<StoreName, readonly Turn[]>;
}

interface Figure {
  readonly title: string;
  readonly of: (turns: readonly Turn[]) => number;
  readonly decimals?: number;
  /** Whether the table shows its ratio to the baseline. */
  readonly isCompared?: true;
}

type Total = Exclude<keyof Turn, "p99Us" | "lastFailure" | "residentBytes">;

function sum(turns: readonly Turn[], name: Total): number {
  return turns.reduce((total, turn) => total + turn[name], 0);
}

function quotient(dividend: Total, divisor: Total): Figure["of"] {
  return (turns) => sum(turns, dividend) / sum(turns, divisor);
}

const figures: readonly Figure[] = [
  { title: "calls/s", of: quotient("calls", "seconds"), isCompared: true },
  {
    title: "p99 ms",
    of: (turns) => median(turns.flatMap(({ p99Us }) => p99Us ?? [])) / 1000,
    isCompared: true,
  },
  { title: "server µs/call", of: quotient("serverCpuUs", "calls"), isCompared: true },
  { title: "main-thread reads/call", of: quotient("mainThreadReads", "calls"), decimals: 3 },
  { title: "other reads/call", of: quotient("otherThreadReads", "calls"), decimals: 2 },
  { title: "resident MiB", of: (turns) => Math.max(...turns.map((turn) => turn.residentBytes)) / 2 ** 20 },
  { title: "suspicions", of: (turns) => sum(turns, "suspicions") },
];

/** The figures of one store, as a line of the log. */
export function describeTurns(turns: readonly Turn[]): string {
  const parts = figures.map(({ title, of, decimals }) => `${formatNumber(of(turns), decimals)} ${title}`);
  const failed = turns.findLast(({ failures }) => failures > 0);
  if (failed !== undefined) parts.push(`${sum(turns, "failures")} FAILED (${failed.lastFailure})`);
  return parts.join(", ");
}

/** Each cell has the figures of all stores, and then Kvorum's ratio to the baseline. */
export function largeReport(heading: string, rows: readonly Row[]): string {
  const stores = [...new Set(rows.flatMap(({ turns }) => [...turns.keys()]))];
  const hasRatios = stores.includes("kvorum") && stores.includes("baseline");
  const cellOf = ({ turns }: Row, { of, decimals, isCompared }: Figure): string => {
    const figureOf = (store: StoreName): number =>
      turns.has(store) ? of(turns.get(store) ?? []) : Number.NaN;
    const values = stores.map((store) => formatNumber(figureOf(store), decimals)).join(" / ");
    if (!hasRatios || !isCompared) return values;
    return `${values} (${formatNumber(figureOf("kvorum") / figureOf("baseline"), 2)})`;
  };
  const table = markdownTable(
    [{ title: "workload, disk", align: "left" }, ...figures],
    rows.map((row) => [row.title, ...figures.map((figure) => cellOf(row, figure))]),
  );
  const legend = stores.join(" / ") + (hasRatios ? " (kvorum ÷ baseline)" : "");
  const turns = rows.flatMap((row) => [...row.turns.values()].flat());
  return `${heading}: ${legend}\n\n${table}${failureNote(turns, "the rates exclude them")}`;
}
