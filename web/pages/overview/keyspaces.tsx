import type { Keyspace } from "../../api/types.ts";
import { bytes, count, duration } from "../../logic/format.ts";
import { visible } from "../../logic/keys.ts";
import { hrefOf } from "../../logic/route.ts";
import { useKeyspaces } from "../../state/use-keyspaces.ts";
import { Card, Notice } from "../../ui/basics.tsx";
import { type Column, LoadedTable } from "../../ui/table.tsx";

const columns: readonly Column<Keyspace>[] = [
  {
    title: "Keyspace",
    class: "strong",
    cell: ({ name }) => <a href={hrefOf("shards", { keyspace: name })}>{name}</a>,
  },
  { title: "Shards", class: "number minor", cell: ({ shards }) => count(shards) },
  { title: "Live data", class: "number", cell: (keyspace) => bytes(keyspace.bytes) },
  { title: "History", class: "number", cell: (keyspace) => bytes(keyspace.history_bytes) },
  { title: "Readable past", class: "wide", cell: windowText },
];

function windowText(keyspace: Keyspace): string {
  const {
    history_ms: keepMs = 0,
    history_window_ms: windowMs,
    history_expected_ms: fitsMs = keepMs,
  } = keyspace;
  if (keepMs === 0) return "no history";
  const fits = fitsMs < keepMs ? `; ${duration(fitsMs)} will fit` : "";
  return `${duration(windowMs)} of ${duration(keepMs)}${fits}`;
}

export function Keyspaces() {
  const keyspaces = useKeyspaces();
  return (
    <>
      {keyspaces.data?.map(
        ({ name, history_problem: problem }) =>
          problem !== undefined && (
            <Notice key={name} tone="warning">
              Key history of {name}: {visible(problem)}.
            </Notice>
          ),
      )}
      <Card title="Keyspaces">
        <LoadedTable
          from={keyspaces}
          columns={columns}
          keyOf={({ name }) => name}
          empty="There is no keyspace."
        />
      </Card>
    </>
  );
}
