import { type Column, formatNumber, markdownTable } from "../report/table.ts";
import { type Cell, type Counts, countNames, nameOf } from "./measure.ts";
import { type Costs, costNames } from "./operations.ts";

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
  return withKinds(
    table,
    rows.map(({ cell, counts }) => [nameOf(cell), counts]),
  );
}

type Named = readonly [name: string, counts: Counts];

export function loneTable(rows: readonly Named[]): string {
  const names = [
    "wakeUps",
    "timerWakeUps",
    "packets",
    "syncs",
    "messages",
    "batches",
    "rows",
    "buffers",
    "virtualMs",
  ] as const;
  const table = markdownTable(
    [{ title: "request", align: "left" }, ...names.map((title) => ({ title }))],
    rows.map(([name, counts]) => [name, ...names.map((count) => formatNumber(counts[count], 2))]),
  );
  return withKinds(table, rows);
}

export function operationsTable(rows: ReadonlyMap<string, Costs>): string {
  return markdownTable(
    [{ title: "operation, layout", align: "left" }, ...costNames.map((title) => ({ title }))],
    [...rows].map(([name, costs]) => [name, ...costNames.map((cost) => formatNumber(costs[cost], 1))]),
  );
}

export function roundTripsTable(counts: Readonly<Record<string, number>>): string {
  return markdownTable(
    [{ title: "call", align: "left" }, { title: "round trips" }],
    Object.entries(counts).map(([name, count]) => [name, formatNumber(count, 2)]),
  );
}

function withKinds(table: string, rows: readonly Named[]): string {
  const kinds = rows.flatMap(([name, counts]) => {
    const parts = Object.entries(counts.kinds)
      .filter(([, each]) => each >= 0.005)
      .map(([kind, each]) => `${kind} ${formatNumber(each, 2)}`);
    if (parts.length === 0) return [];
    return [`${name}: ${parts.join(", ")}`];
  });
  return [table, ...(kinds.length === 0 ? [] : ["", "Raft messages:", ...kinds])].join("\n");
}
