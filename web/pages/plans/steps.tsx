import { useMemo } from "preact/hooks";
import type { Step, Task } from "../../api/types.ts";
import { bytes, duration, plural } from "../../logic/format.ts";
import { flowsOf, stateTones } from "../../logic/plans.ts";
import { Badge, Card, ShardLink } from "../../ui/basics.tsx";
import { type Column, Table } from "../../ui/table.tsx";

/** A step of a preview has an estimate, and one of an operation has a state. */
type Row = (Step | Task) & { readonly number: number };

const flowsShown = 8;

/** A shard that a split has yet to create has no page. */
function shardCell({ shard, split_from: parent }: Row) {
  if (parent === undefined) return <ShardLink id={shard} />;
  return (
    <>
      new, from <ShardLink id={parent} />
    </>
  );
}

const columns: readonly Column<Row>[] = [
  { title: "#", class: "number muted minor", cell: ({ number }) => number },
  { title: "Shard", class: "strong", cell: shardCell },
  {
    title: "Step",
    cell: ({ action, from, to }) =>
      `${action === "move" ? "Move replica" : "Transfer leader"} ${from} → ${to}`,
  },
  {
    title: "Reason",
    class: "wide muted",
    cell: (row) => ("detail" in row ? `${row.reason} (${row.detail})` : row.reason),
  },
  { title: "Data", class: "number", cell: (row) => (row.action === "move" ? bytes(row.bytes) : "–") },
];

function ending(row: Row, isOver: boolean) {
  if (!("state" in row)) return duration(row.eta_ms);
  return (
    <Badge tone={stateTones[row.state]}>{isOver && row.state === "waiting" ? "not run" : row.state}</Badge>
  );
}

/** @param isOver - the steps belong to an operation that has ended */
export function Steps({
  steps,
  isOver = false,
}: {
  readonly steps: readonly (Step | Task)[];
  readonly isOver?: boolean;
}) {
  const rows = useMemo(() => steps.map((step, i) => ({ ...step, number: i + 1 })), [steps]);
  const flows = useMemo(() => flowsOf(steps), [steps]);
  const isStarted = steps.some((step) => "state" in step);
  const cell = (row: Row) => ending(row, isOver);
  const last = isStarted ? { title: "State", cell } : { title: "Time", class: "number", cell };
  return (
    <Card title="Steps" note={plural(steps.length, "step")}>
      <ul class="flows">
        {flows.slice(0, flowsShown).map(({ from, to, moves, transfers, bytes: copied }) => (
          <li key={`${from} ${to}`}>
            <strong>
              {from} → {to}
            </strong>
            <span class="note">
              {[
                moves > 0 && `${plural(moves, "replica")}, ${bytes(copied)}`,
                transfers > 0 && plural(transfers, "leader"),
              ]
                .filter(Boolean)
                .join(" · ")}
            </span>
          </li>
        ))}
        {flows.length > flowsShown && (
          <li class="note">and {plural(flows.length - flowsShown, "more pair")}</li>
        )}
      </ul>
      <Table columns={[...columns, last]} rows={rows} keyOf={({ number }) => number} empty="No steps." />
    </Card>
  );
}
