import { type CoreUse, coresCell } from "../../report/cores.ts";
import { median, medianRatio } from "../../report/statistics.ts";
import { formatNumber, markdownTable } from "../../report/table.ts";

/** The removal ends with the compaction of the old replica's rows. */
export type Phases<T> = Readonly<Record<"before" | "copy" | "removal", T>>;

export interface Served {
  readonly ms: number;
  readonly p99Us: number;
  readonly cores: CoreUse;
}

export interface Unserved {
  readonly ms: number;
  /** Of all threads of the cluster's processes. */
  readonly cpuUs: number;
}

/** One turn: a move beside the service, and one without it. */
export interface MoveSample {
  readonly build: string;
  readonly served: Phases<Served>;
  readonly unserved: Phases<Unserved>;
  /** Of one move. */
  readonly sentBytes: number;
}

const mebibytesOf = ({ sentBytes }: MoveSample): number => sentBytes / 2 ** 20;

/** The CPU time of a phase above that of the idle cluster, in ms for each MiB that was sent. */
function cpuMsPerMib(sample: MoveSample, phase: "copy" | "removal"): number {
  const { before, [phase]: during } = sample.unserved;
  return (during.cpuUs - (before.cpuUs * during.ms) / before.ms) / 1000 / mebibytesOf(sample);
}

const figures: readonly { readonly title: string; readonly of: (sample: MoveSample) => number }[] = [
  { title: "CPU ms/MiB", of: (sample) => cpuMsPerMib(sample, "copy") + cpuMsPerMib(sample, "removal") },
  { title: "of that, copy", of: (sample) => cpuMsPerMib(sample, "copy") },
  { title: "copy, s", of: ({ served }) => served.copy.ms / 1000 },
  { title: "removal, s", of: ({ served }) => served.removal.ms / 1000 },
  { title: "p99 before, ms", of: ({ served }) => served.before.p99Us / 1000 },
  { title: "p99 in copy, ms", of: ({ served }) => served.copy.p99Us / 1000 },
  { title: "p99 in removal, ms", of: ({ served }) => served.removal.p99Us / 1000 },
];

/** The medians of one build's moves. */
export function cellsOf(moves: readonly MoveSample[]): string[] {
  const medians = figures.map(({ of }) => formatNumber(median(moves.map(of)), 1));
  return [...medians, coresCell(moves.map(({ served }) => served.copy.cores))];
}

/** A row for each build, and the medians of the ratios within turns if there is a baseline. */
export function movesReport(samples: readonly MoveSample[]): string {
  const movesOf = (name: string): MoveSample[] => samples.filter(({ build }) => build === name);
  const [ours, theirs] = [movesOf("kvorum"), movesOf("baseline")];
  const rows = [["kvorum", ...cellsOf(ours)]];
  if (theirs.length > 0) {
    const ratios = figures.map(({ of }) => formatNumber(medianRatio(ours.map(of), theirs.map(of)), 2));
    rows.push(["baseline", ...cellsOf(theirs)], ["kvorum ÷ baseline", ...ratios, ""]);
  }
  const title = `${formatNumber(median(samples.map(mebibytesOf)))} MiB`;
  return markdownTable([{ title, align: "left" }, ...figures, { title: "cores used in copy" }], rows);
}
