import type { Checkout } from "./host.ts";
import { setupLog } from "./needs.ts";
import type { Row } from "./state.ts";

export const logOf = (name: string): string => `.cache/verify/${name}.log`;

export interface TableOptions {
  readonly names: readonly string[];
  readonly rows: ReadonlyMap<string, Row>;
  /** The parts whose rows come from this run. */
  readonly ran: ReadonlySet<string>;
  readonly checkout: Checkout;
}

/** One line for each part, and a last line that counts the complete results for this commit. */
export function formatTable({ names, rows, ran, checkout }: TableOptions): string {
  const lines = names.map((name) => {
    const row = rows.get(name);
    if (row === undefined) return [name, "not run"];
    const notes = [
      row.reason,
      row.progress === undefined ? "" : `first seed ${row.progress.from}`,
      // The set-up's log belongs to the latest run.
      row.result !== "skipped" || row.ms > 0 ? logOf(name) : ran.has(name) ? setupLog : "",
    ];
    return [
      name,
      resultOf(row),
      row.options,
      formatTime(row.ms),
      commitOf(row),
      ran.has(name) ? "now" : "earlier",
      notes.filter((note) => note !== "").join("; "),
    ];
  });
  const complete = names.filter((name) => {
    const row = rows.get(name);
    return row?.result === "passed" && !row.isShort && isSameCode(row, checkout);
  });
  const heading = ["part", "result", "options", "time", "commit", "run", "reason and log"];
  const total = `${complete.length} of ${names.length} parts have passed in full on ${commitOf(checkout)}`;
  const caveat = checkout.isClean ? "" : "; only results of a clean tree count";
  return `${formatColumns([heading, ...lines])}\n\n${total}${caveat}`;
}

/** Two trees with changes may differ, although they have the same commit. */
export function isSameCode(a: Checkout, b: Checkout): boolean {
  return a.commit === b.commit && a.isClean && b.isClean;
}

export function resultOf({ result, isShort }: Row): string {
  if (result !== "passed") return result.toUpperCase();
  return isShort ? "passed (short)" : "passed";
}

export function formatTime(ms: number): string {
  const seconds = Math.round(ms / 1000);
  return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, "0")}`;
}

export function formatColumns(lines: readonly (readonly string[])[]): string {
  const widthOf = (column: number): number => Math.max(...lines.map((cells) => cells[column]?.length ?? 0));
  const format = (cells: readonly string[]): string =>
    cells.map((cell, column) => cell.padEnd(widthOf(column))).join("  ");
  return lines.map((cells) => format(cells).trimEnd()).join("\n");
}

function commitOf({ commit, isClean }: Checkout): string {
  return `${commit.slice(0, 8)}${isClean ? "" : "+changes"}`;
}
