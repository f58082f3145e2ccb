import type { ClusterEvent } from "../api/types.ts";
import { type EventGroup, toneOfEvent } from "../logic/events.ts";
import { count, time, words } from "../logic/format.ts";
import { Badge, ShardLink } from "./basics.tsx";
import { type Column, Table } from "./table.tsx";

const columns: readonly Column<EventGroup>[] = [
  { title: "Time", class: "muted", cell: ({ event }) => time(event.at) },
  {
    title: "Event",
    class: "minor",
    cell: ({ event }) => <Badge tone={toneOfEvent(event)}>{words(event.kind)}</Badge>,
  },
  {
    title: "Shard",
    class: "number",
    cell: ({ event: { shard } }) => shard !== undefined && <ShardLink id={shard} />,
  },
  {
    title: "Details",
    class: "wide",
    cell: ({ event, count: similar }) => (
      <>
        {event.reason}
        {similar > 1 && <span class="muted"> · and {count(similar - 1)} similar</span>}
      </>
    ),
  },
];

/** @param groups - newest first */
export function EventList({ groups }: { readonly groups: readonly EventGroup[] }) {
  const keyOf = ({ event }: { readonly event: ClusterEvent }): number => event.id;
  return (
    <Table
      columns={columns}
      rows={groups}
      keyOf={keyOf}
      pageRows={8}
      empty="The placement leader has recorded no events."
    />
  );
}
