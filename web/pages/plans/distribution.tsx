import type { NodeShare } from "../../api/types.ts";
import { bytes, compareNames, count, percent } from "../../logic/format.ts";
import { Card, Legend } from "../../ui/basics.tsx";
import { type Column, Table } from "../../ui/table.tsx";

type Measure = Exclude<keyof NodeShare, "node">;

const titles: Readonly<Record<Measure, string>> = {
  replicas: "Replicas",
  leaders: "Leaders",
  bytes: "Data",
  cores: "CPU, of one core",
};
const formats: Readonly<Record<Measure, (value: number) => string>> = {
  replicas: count,
  leaders: count,
  bytes,
  cores: percent,
};
const unknown = { before: 0, after: 0 };
const legend = [
  ["follower", "stays"],
  ["good", "gains"],
  ["warning", "gives up"],
] as const;

interface DistributionProps {
  readonly title: string;
  readonly shares: readonly NodeShare[];
  readonly measures?: readonly Measure[];
}

/** What each node holds before and after. All bars of a column have one scale. */
export function Distribution({
  title,
  shares,
  measures = ["replicas", "leaders", "bytes", "cores"],
}: DistributionProps) {
  const reported = measures.filter((measure) => shares.some((share) => share[measure] !== undefined));
  const columns = reported.map((measure): Column<NodeShare> => {
    const most = Math.max(0, ...shares.flatMap((share) => Object.values(share[measure] ?? unknown))) || 1;
    const format = formats[measure];
    const cell = ({ [measure]: { before, after } = unknown }: NodeShare) => (
      <div class="change">
        <span>
          {format(before) !== format(after) && <span class="muted">{format(before)} → </span>}
          <strong>{format(after)}</strong>
        </span>
        <span class="bar" aria-hidden="true">
          <i style={{ width: `${(100 * Math.min(before, after)) / most}%` }} />
          <i
            class={after > before ? "gain" : "loss"}
            style={{ width: `${(100 * Math.abs(after - before)) / most}%` }}
          />
        </span>
      </div>
    );
    return { title: titles[measure], class: "share", cell };
  });
  return (
    <Card title={title} controls={<Legend items={legend} />}>
      <Table
        columns={[{ title: "Node", class: "strong", cell: ({ node }) => node }, ...columns]}
        rows={shares.toSorted((a, b) => compareNames(a.node, b.node))}
        keyOf={({ node }) => node}
        empty="No nodes."
        pageRows={24}
      />
    </Card>
  );
}
