import type { Schedule } from "#client";
import type { QueueDirectory } from "#client/internal";
import { count, duration, time } from "../../logic/format.ts";
import { visible } from "../../logic/keys.ts";
import { payloadText } from "../../logic/queues.ts";
import { usePoll } from "../../state/use-poll.ts";
import { Card } from "../../ui/basics.tsx";
import { type Column, LoadedTable } from "../../ui/table.tsx";

/** A schedule with only the start of its payload. */
type Row = Omit<Schedule<Uint8Array>, "value"> & { readonly payload: string };

const columns: readonly Column<Row>[] = [
  { title: "Schedule", class: "mono job-id", cell: ({ name }) => visible(name) },
  {
    title: "When",
    cell: ({ everyMs, cron, timezone }) =>
      cron === undefined ? `every ${duration(everyMs)}` : visible(`${cron} (${timezone})`),
  },
  { title: "Payload", class: "wide mono", cell: ({ payload }) => payload },
  { title: "Attempts", class: "number", cell: ({ attempts }) => count(attempts) },
  { title: "Priority", class: "number", cell: ({ priority }) => priority },
  {
    title: "Next job",
    class: "number muted",
    cell: ({ nextAt }) => (nextAt ? time(nextAt.getTime()) : "never"),
  },
];

async function rowsOf(directory: QueueDirectory, name: string): Promise<Row[]> {
  const rows: Row[] = [];
  for await (const { value, ...schedule } of directory.open(name).schedules())
    rows.push({ ...schedule, payload: value === undefined ? "" : payloadText(value) });
  return rows;
}

/** The list is not polled, because it has the payloads. */
export function Schedules({
  directory,
  name,
}: {
  readonly directory: QueueDirectory;
  readonly name: string;
}) {
  const list = usePoll("schedules", () => rowsOf(directory, name));
  const reload = (
    <button type="button" onClick={list.refresh}>
      Reload
    </button>
  );
  return (
    <Card title="Schedules" note={<span class="mono">{visible(name)}</span>} controls={reload}>
      <LoadedTable
        from={list}
        stacks
        columns={columns}
        keyOf={(row) => row.name}
        empty="This queue has no schedule."
      />
    </Card>
  );
}
