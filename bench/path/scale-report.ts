import { busiestOf, median, medianRatio } from "../report/statistics.ts";
import { formatNumber, markdownTable } from "../report/table.ts";
import type { Routing } from "./clients.ts";
import {
  type CostName,
  costNames,
  loadedNodes,
  type NodeCosts,
  type ScaleCell,
  type ScaleResult,
} from "./scale.ts";

const titles: Readonly<Record<CostName, string>> = {
  cpuMicros: "CPU µs",
  packets: "packets",
  turns: "turns",
  syncs: "syncs",
};

const targets: Readonly<Record<Routing, string>> = {
  leader: "the leader",
  copyset: "the leader, in one copyset",
  any: "any node",
};

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

const roundsOf = (rounds: readonly NodeCosts[], name: CostName): (readonly number[])[] =>
  rounds.map((round) => round[name]);

/** The median over the control's clusters, for each round. */
function ofControl(
  cell: ScaleCell,
  figure: (rounds: readonly (readonly number[])[]) => readonly number[],
): number[] {
  const each = cell.control.map((rounds) => figure(roundsOf(rounds, "cpuMicros")));
  return cell.rounds.map((_, round) => median(each.map((figures) => figures[round] ?? Number.NaN)));
}

/** The costs under load with the projected capacity, followed by the packets of idle clusters. */
export function scaleReport({ cells, idle }: ScaleResult): string {
  const kindOf = ({ operation, routing }: ScaleCell): number =>
    cells.findIndex((cell) => cell.operation === operation && cell.routing === routing);
  const rows = cells
    .toSorted((a, b) => kindOf(a) - kindOf(b))
    .map((cell) => {
      const costs = costNames.map((name) => {
        const rounds = roundsOf(cell.rounds, name);
        const [total, busiest] = [median(rounds.map(sum)), median(busiestOf(rounds))];
        return name === "cpuMicros"
          ? `${formatNumber(total)} / ${formatNumber(busiest, 1)}`
          : `${formatNumber(total, 2)} / ${formatNumber(busiest, 3)}`;
      });
      const ratio = medianRatio(ofControl(cell, busiestOf), busiestOf(roundsOf(cell.rounds, "cpuMicros")));
      const capacity = (ratio * cell.nodes) / loadedNodes(cell.nodes, cell.routing);
      const control = median(ofControl(cell, (rounds) => rounds.map(sum)));
      return [
        cell.operation,
        targets[cell.routing],
        String(cell.nodes),
        ...costs,
        formatNumber(control),
        formatNumber(capacity, 2),
      ];
    });
  const loaded = markdownTable(
    [
      { title: "request", align: "left" },
      { title: "sent to", align: "left" },
      ...["nodes", ...costNames.map((name) => titles[name]), "control CPU µs", "projected capacity"].map(
        (title) => ({
          title,
        }),
      ),
    ],
    rows,
  );
  const quiet = markdownTable(
    ["idle nodes", "packets/s", "median node", "busiest node"].map((title) => ({ title })),
    idle.map(({ nodes, packetsPerSecond: each }) =>
      [nodes, sum(each), median(each), Math.max(...each)].map((value) => formatNumber(value)),
    ),
  );
  return `Per request, as all nodes / the busiest node:\n\n${loaded}\n\n${quiet}`;
}
