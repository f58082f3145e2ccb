import { useState } from "preact/hooks";
import type { FoundJob, QueueDirectory } from "#client/internal";
import { time } from "../../logic/format.ts";
import { visible } from "../../logic/keys.ts";
import { pauseMsAfter, payloadText } from "../../logic/queues.ts";
import { usePoll, useRefresh } from "../../state/use-poll.ts";
import { Card, Loaded, submitting } from "../../ui/basics.tsx";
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

/** A search may read the keys of the whole backlog, so the pause after it is this multiple of its time. */
const pauseFactor = 5;

interface FindJobProps {
  readonly directory: QueueDirectory;
  readonly name: string;
  /** The job is searched again when this changes. */
  readonly version: number;
}

/** Finds a job by its id, and follows its state. */
export function FindJob({ directory, name, version }: FindJobProps) {
  const [id, setId] = useState("");
  const [isSubmitted, setSubmitted] = useState(false);
  const search = usePoll(
    isSubmitted ? id : undefined,
    async () => {
      const startMs = performance.now();
      const job = await directory.job(name, id);
      return { jobs: job === null ? [] : [job], tookMs: performance.now() - startMs };
    },
    (last) => last && Math.max(pauseMsAfter(last.jobs), pauseFactor * last.tookMs),
  );
  useRefresh(search, version);
  const form = (
    <form class="controls" onSubmit={submitting(() => (isSubmitted ? search.refresh() : setSubmitted(true)))}>
      <input
        type="text"
        aria-label="Job id"
        placeholder="Job id"
        value={id}
        onInput={(event) => {
          setId(event.currentTarget.value);
          setSubmitted(false);
        }}
      />
      <button type="submit" disabled={id === ""}>
        Find
      </button>
    </form>
  );
  return (
    <Card takesFocus title="Find a job" note={<span class="mono">{visible(name)}</span>} controls={form}>
      {isSubmitted && (
        <Loaded from={search}>
          {({ jobs }) => (
            <Table
              stacks
              columns={columns}
              rows={jobs}
              keyOf={(job) => job.id}
              empty="No job has this id. It is completed, cancelled or unknown."
            />
          )}
        </Loaded>
      )}
    </Card>
  );
}
