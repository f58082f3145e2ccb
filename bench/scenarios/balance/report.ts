import { ratioText } from "../../report/comparison.ts";
import type { Headline } from "../../report/headlines.ts";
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
  const rows = results.map(({ name, unattended, byHand, onThree, busiest, laterOperations, failures }) => [
    titles[name],
    formatNumber(median(unattended)),
    ratioText(unattended, byHand),
    onThree.length === 0 ? "" : ratioText(unattended, onThree),
    formatNumber(busiest, 2),
    laterOperations === undefined ? "" : `${laterOperations}`,
    `${failures}`,
  ]);
  const columns = [
    "calls/s",
    "÷ by hand (range)",
    "÷ three nodes (range)",
    "busiest ÷ mean CPU",
    "later operations",
    "failed calls",
  ];
  const table = markdownTable(
    [{ title: "load", align: "left" }, ...columns.map((title) => ({ title }))],
    rows,
  );
  return `Each node has ${formatNumber(100 * quotaCores())} % of a core.\n\n${table}`;
}

/** The writes of a cluster that has grown without an operator, beside those of its first three nodes. */
export function balanceHeadlines(results: readonly BalanceResult[]): readonly Headline[] {
  const grown = results.find(({ name }) => name === "join-put");
  if (grown === undefined) return [];
  const quota = `${formatNumber(100 * quotaCores())} % of a core`;
  const title = `Writes after unattended growth from 3 nodes to 6, each with ${quota}`;
  return [
    { title, unit: "a second", turns: grown.unattended, peer: { name: "3 nodes", turns: grown.onThree } },
  ];
}
