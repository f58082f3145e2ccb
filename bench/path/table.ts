import { type Column, formatNumber, markdownTable } from "../report/table.ts";
import { type Cell, type Counts, countNames, nameOf } from "./measure.ts";

export interface PathRow {
  readonly cell: Cell;
  readonly cpuMicros: number | undefined;
  readonly counts: Counts;
}

const numbers = (row: PathRow): readonly string[] =>
  countNames.map((name) => formatNumber(row.counts[name], name === "bytes" ? 0 : 2));

const columns: readonly Column[] = [
  { title: "request", align: "left" },
  ...["clients", "shards", "CPU µs", ...countNames].map((title) => ({ title })),
];

/** A table of costs per request, followed by the Raft messages by kind. */
export function pathTable(rows: readonly PathRow[]): string {
  const table = markdownTable(
    columns,
    rows.map((row) => [
      row.cell.operation,
      formatNumber(row.cell.clients),
      formatNumber(row.cell.shards),
      formatNumber(row.cpuMicros ?? Number.NaN),
      ...numbers(row),
    ]),
  );
  const kinds = rows.flatMap(({ cell, counts }) => {
    const parts = Object.entries(counts.kinds)
      .filter(([, each]) => each >= 0.005)
      .map(([kind, each]) => `${kind} ${formatNumber(each, 2)}`);
    if (parts.length === 0) return [];
    return [`${nameOf(cell)}: ${parts.join(", ")}`];
  });
  return [table, ...(kinds.length === 0 ? [] : ["", "Raft messages:", ...kinds])].join("\n");
}
