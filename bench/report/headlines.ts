/** The README's table, whose rows the parts supply. @module */
import { formatNumber, markdownTable } from "./table.ts";

/** One row. */
export interface Headline {
  /** Says what is measured, in terms that need no method. */
  readonly title: string;
  /** A time is better if it is lower, and a rate if it is higher. */
  readonly unit: "ms" | "a second";
  readonly value: number;
  readonly peer?: { readonly name: string; readonly value: number };
  /** A condition that limits the meaning of the figures. */
  readonly caveat?: string;
}

/** Turns of the same build differ by as much. */
const equalRatioMax = 1.1;

/** The caveat of a latency. */
export const busyCores = "the cores were not free";

export function headlineTable(headlines: readonly Headline[]): string {
  const rows = headlines.map((headline) => {
    const { title, unit, value, peer, caveat } = headline;
    return [
      title,
      figureOf(value, unit),
      peer === undefined ? "" : `${peer.name}: ${figureOf(peer.value, unit)}`,
      [verdictOf(headline), caveat].filter((text) => text !== undefined).join("; "),
    ];
  });
  const left = (title: string) => ({ title, align: "left" }) as const;
  return markdownTable([left("workload"), { title: "Kvorum" }, left("compared with"), left("result")], rows);
}

function figureOf(value: number, unit: Headline["unit"]): string {
  return `${formatNumber(value, value < 20 ? 1 : 0)} ${unit}`;
}

/** A win and a loss have the same form. */
function verdictOf({ unit, value, peer }: Headline): string | undefined {
  if (peer === undefined) return undefined;
  const speed = unit === "ms" ? peer.value / value : value / peer.value;
  const factor = Math.max(speed, 1 / speed);
  if (factor < equalRatioMax) return "about equal";
  return `${formatNumber(factor, 1)} times ${speed > 1 ? "faster" : "slower"}`;
}
