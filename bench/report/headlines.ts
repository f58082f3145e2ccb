/** The README's table, whose rows the parts supply. @module */
import { ratioText } from "./comparison.ts";
import { median, medianRatio } from "./statistics.ts";
import { formatNumber, markdownTable } from "./table.ts";

/** One row. */
export interface Headline {
  /** Says what is measured, in terms that need no method. */
  readonly title: string;
  /** A rate is better if it is higher, and a time if it is lower. */
  readonly unit: "a second" | "ms" | "µs";
  /** The figure of each turn. */
  readonly turns: readonly number[];
  /** Its turn of the same index was taken within seconds of Kvorum's. */
  readonly peer?: { readonly name: string; readonly turns: readonly number[] };
  /** A condition that limits the meaning of the figures. */
  readonly caveat?: string;
}

/** Turns of the same build differ by as much. */
const equalRatioMax = 1.1;

/** The caveat of a latency. */
export const busyCores = "the cores were not free";

export function headlineTable(headlines: readonly Headline[]): string {
  const rows = headlines.map((headline) => {
    const { title, unit, turns, peer, caveat } = headline;
    return [
      title,
      figureOf(turns, unit),
      peer === undefined ? "" : `${peer.name}: ${figureOf(peer.turns, unit)}`,
      peer === undefined ? "" : ratioText(turns, peer.turns),
      [verdictOf(headline), caveat].filter((text) => text !== undefined).join("; "),
    ];
  });
  const left = (title: string) => ({ title, align: "left" }) as const;
  const columns = [left("workload"), { title: "Kvorum" }, left("compared with"), { title: "ratio (range)" }];
  return markdownTable([...columns, left("result")], rows);
}

function figureOf(turns: readonly number[], unit: Headline["unit"]): string {
  const value = median(turns);
  return `${formatNumber(value, value < 20 ? 1 : 0)} ${unit}`;
}

/** One rule for wins and losses: the median ratio exceeds a tenth, and every pair of turns agrees. */
function verdictOf({ unit, turns, peer }: Headline): string | undefined {
  if (peer === undefined) return undefined;
  const exceeds = (high: readonly number[], low: readonly number[]): boolean =>
    medianRatio(high, low) > equalRatioMax && high.every((value, at) => value > (low[at] ?? Number.NaN));
  const isRate = unit === "a second";
  if (exceeds(turns, peer.turns)) return isRate ? "better" : "worse";
  if (exceeds(peer.turns, turns)) return isRate ? "worse" : "better";
  return "no clear difference";
}
