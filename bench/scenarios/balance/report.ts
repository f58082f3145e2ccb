import { ratioText } from "../../report/comparison.ts";
import { median } from "../../report/statistics.ts";
import { formatNumber, markdownTable } from "../../report/table.ts";
import type { BalanceCase } from "./cases.ts";
import { type BalanceResult, quotaCores } from "./measure.ts";

const titles: Readonly<Record<BalanceCase, string>> = {
  "join-list": "lists; three nodes join three",
  "join-put": "PUT; three nodes join three",
  "shift-list": "lists shift to one copyset",
  "shift-put": "PUT shifts to one copyset",
};

export function balanceReport(results: readonly BalanceResult[]): string {
  const rows = results.map(({ name, unattended, byHand, busiest, laterOperations, failures }) => [
    titles[name],
    formatNumber(median(unattended)),
    ratioText(unattended, byHand),
    formatNumber(busiest, 2),
    laterOperations === undefined ? "" : `${laterOperations}`,
    `${failures}`,
  ]);
  const columns = ["calls/s", "÷ by hand (range)", "busiest ÷ mean CPU", "later operations", "failed calls"];
  const table = markdownTable(
    [{ title: "load", align: "left" }, ...columns.map((title) => ({ title }))],
    rows,
  );
  return `Each node has ${formatNumber(100 * quotaCores())} % of a core.\n\n${table}`;
}
