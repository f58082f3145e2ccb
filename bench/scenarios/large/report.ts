import { failureNote } from "../../report/comparison.ts";
import type { Headline } from "../../report/headlines.ts";
import { median } from "../../report/statistics.ts";
import { formatNumber, markdownTable } from "../../report/table.ts";
import { type DiskName, type LargeWorkload, type StoreName, workloadTitles } from "./cases.ts";
import type { Turn } from "./meter.ts";

/** The turns of each store, in one workload on one disk. */
export interface Row {
  readonly name: LargeWorkload | "load";
  readonly disk: DiskName;
  readonly turns: ReadonlyMap<StoreName, readonly Turn[]>;
}

interface Figure {
  readonly title: string;
  readonly of: (turns: readonly Turn[]) => number;
  readonly decimals?: number;
  /** Whether the table shows the ratio of the first store's to the second one's. */
  readonly isCompared?: true;
}

type Total = Exclude<keyof Turn, "p99Us" | "lastFailure" | "residentBytes">;

export function sum(turns: readonly Turn[], name: Total): number {
  return turns.reduce((total, turn) => total + turn[name], 0);
}

function quotient(dividend: Total, divisor: Total): Figure["of"] {
  return (turns) => sum(turns, dividend) / sum(turns, divisor);
}

export const rateOf: Figure["of"] = quotient("calls", "seconds");

const serverCpuOf = quotient("serverCpuUs", "calls");

const figures: readonly Figure[] = [
  { title: "calls/s", of: rateOf, isCompared: true },
  { title: "server µs/call", of: serverCpuOf, isCompared: true },
  { title: "client µs/call", of: quotient("clientCpuUs", "calls") },
  { title: "resident MiB", of: (turns) => Math.max(...turns.map((turn) => turn.residentBytes)) / 2 ** 20 },
];

/** Only the log has these. The p99 of a saturated store is mostly the wait behind the other calls. */
const diagnostics: readonly Figure[] = [
  { title: "p99 ms", of: (turns) => median(turns.map(({ p99Us }) => p99Us)) / 1000 },
  { title: "main-thread reads/call", of: quotient("mainThreadReads", "calls"), decimals: 3 },
  { title: "other reads/call", of: quotient("otherThreadReads", "calls"), decimals: 2 },
  { title: "suspicions", of: (turns) => sum(turns, "suspicions") },
];

/** The figures of one store, as a line of the log. */
export function describeTurns(turns: readonly Turn[]): string {
  const parts = [...figures, ...diagnostics].map(
    ({ title, of, decimals }) => `${formatNumber(of(turns), decimals)} ${title}`,
  );
  const failed = turns.findLast(({ failures }) => failures > 0);
  if (failed !== undefined) parts.push(`${sum(turns, "failures")} FAILED (${failed.lastFailure})`);
  return parts.join(", ");
}

/** Each cell has the figures of all stores, and then the ratio of the first two. */
export function largeReport(heading: string, rows: readonly Row[]): string {
  const stores = [...new Set(rows.flatMap(({ turns }) => [...turns.keys()]))];
  const cellOf = ({ turns }: Row, { of, isCompared }: Figure): string => {
    const values = stores.map((store) => of(turns.get(store) ?? []));
    const [first = Number.NaN, second] = values;
    const ratio = isCompared && second !== undefined ? ` (${formatNumber(first / second, 2)})` : "";
    return values.map((value) => formatNumber(value)).join(" / ") + ratio;
  };
  const table = markdownTable(
    [{ title: stores.join(" / "), align: "left" }, { title: "disk", align: "left" }, ...figures],
    rows.map((row) => [workloadTitles[row.name], row.disk, ...figures.map((figure) => cellOf(row, figure))]),
  );
  const turns = rows.flatMap((row) => [...row.turns.values()].flat());
  return `Each store has ${heading}.\n\n${table}${failureNote(turns, "the rates exclude them")}`;
}

/**
 * Uniform reads from the slow disk, which the page cache cannot speed up, and the load. The reads are
 * compared by CPU time, because MongoDB's Node driver can limit their rate.
 */
export function largeHeadlines(dataMib: number, rows: readonly Row[]): readonly Headline[] {
  const size = `${formatNumber(dataMib / 1024, 1)} GiB`;
  const reads = rows.find(({ name, disk }) => name === "get" && disk === "slow");
  const load = rows.find(({ name }) => name === "load");
  const readTitle = `CPU time of a random read of ${size}, on a simulated network disk`;
  return [
    headlineOf({ title: readTitle, unit: "µs" }, reads, serverCpuOf),
    headlineOf({ title: `Values stored by a bulk load of ${size}`, unit: "a second" }, load, rateOf),
  ].filter((headline) => headline !== undefined);
}

function headlineOf(
  heading: Pick<Headline, "title" | "unit">,
  row: Row | undefined,
  of: Figure["of"],
): Headline | undefined {
  const figuresOf = (store: StoreName) => row?.turns.get(store)?.map((turn) => of([turn]));
  const [ours, theirs] = [figuresOf("kvorum"), figuresOf("mongodb")];
  return ours && theirs && { ...heading, turns: ours, peer: { name: "MongoDB", turns: theirs } };
}
