import { useState } from "preact/hooks";
import type { FoundJob, QueueDirectory } from "#client/internal";
import { time } from "../../logic/format.ts";
import { visible } from "../../logic/keys.ts";
import { payloadText } from "../../logic/queues.ts";
import { useAction } from "../../state/use-action.ts";
import { Card, Failure, submitting } from "../../ui/basics.tsx";
import { type Column, Table } from "../../ui/table.tsx";
import { JobError } from "./job-error.tsx";

const columns: readonly Column<FoundJob>[] = [
  { title: "Job", class: "mono job-id", cell: ({ id }) => visible(id) },
  { title: "State", cell: ({ state }) => state },
  {
    title: "Payload",
    class: "wide",
    cell: (job) => (
      <>
        {job.state === "failed" && <JobError error={job.error} stack={job.stack} />}
        <span class="mono">{payloadText(job.value)}</span>
      </>
    ),
  },
  { title: "Attempt", class: "number", cell: ({ attempt, attempts }) => `${attempt} of ${attempts}` },
  { title: "Priority", class: "number", cell: ({ priority }) => priority },
  {
    title: "Due or failed",
    class: "number muted",
    cell: (job) => time((job.state === "failed" ? job.failedAt : job.dueAt).getTime()),
  },
];

/** Finds a job by its id. A search may read the keys of the whole backlog, so it runs only on request. */
export function FindJob({ directory, name }: { readonly directory: QueueDirectory; readonly name: string }) {
  const [id, setId] = useState("");
  const [found, setFound] = useState<readonly FoundJob[]>();
  const action = useAction();
  const find = async (): Promise<void> => {
    setFound(undefined);
    const job = await directory.job(name, id);
    setFound(job === null ? [] : [job]);
  };
  const form = (
    <form class="controls" onSubmit={submitting(() => action.run(find))}>
      <input
        type="text"
        aria-label="Job id"
        placeholder="Job id"
        value={id}
        readOnly={action.isBusy}
        onInput={(event) => {
          setId(event.currentTarget.value);
          setFound(undefined);
        }}
      />
      <button type="submit" disabled={action.isBusy || id === ""}>
        Find
      </button>
    </form>
  );
  return (
    <Card takesFocus title="Find a job" note={<span class="mono">{visible(name)}</span>} controls={form}>
      <Failure error={action.error} />
      {found !== undefined && (
        <Table
          stacks
          columns={columns}
          rows={found}
          keyOf={(job) => job.id}
          empty="No job has this id. It is completed, cancelled or unknown."
        />
      )}
    </Card>
  );
}
