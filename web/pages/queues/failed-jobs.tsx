import { useState } from "preact/hooks";
import { directoryPrefix, type ListedJob, type QueueDirectory } from "#client/internal";
import { count, time } from "../../logic/format.ts";
import { visible } from "../../logic/keys.ts";
import { covers, grantsText } from "../../logic/permissions.ts";
import { pauseMsAfter, payloadText } from "../../logic/queues.ts";
import { hrefOf } from "../../logic/route.ts";
import { useDashboard } from "../../state/dashboard.ts";
import { useAction } from "../../state/use-action.ts";
import { usePoll } from "../../state/use-poll.ts";
import { Card, Failure, Notice } from "../../ui/basics.tsx";
import { type Column, PagedTable, useCursors } from "../../ui/table.tsx";
import { JobError } from "./job-error.tsx";

const pageJobs = 20;

interface FailedJobsProps {
  readonly directory: QueueDirectory;
  readonly keyspace: string;
  readonly prefix: string;
  readonly name: string;
  readonly onRetried: () => void;
}

function columnsOf(keyspace: string, prefix: string): Column<ListedJob>[] {
  return [
    { title: "Job", class: "mono job-id", cell: ({ id }) => visible(id) },
    {
      title: "Error and payload",
      class: "wide",
      cell: ({ error, stack, value, key }) => (
        <>
          <JobError error={error} stack={stack} />
          <a class="mono" href={hrefOf("data", { keyspace, prefix: directoryPrefix(prefix), key })}>
            {payloadText(value)}
          </a>
        </>
      ),
    },
    { title: "Attempts", class: "number", cell: ({ attempts }) => count(attempts) },
    { title: "Priority", class: "number", cell: ({ priority }) => priority },
    { title: "Failed", class: "number muted", cell: ({ failedAt }) => time(failedAt.getTime()) },
  ];
}

export function FailedJobs({ directory, keyspace, prefix, name, onRetried }: FailedJobsProps) {
  const { access } = useDashboard();
  const { cursor, pager } = useCursors();
  const page = usePoll(
    `page ${cursor}`,
    () => directory.failed(name, pageJobs, cursor),
    (last) => pauseMsAfter(last?.items ?? []),
  );
  const action = useAction();
  const [result, setResult] = useState<string>();
  const retry = async (id: string): Promise<void> => {
    setResult(undefined);
    const isRetried = await directory.open(name).retry(id);
    setResult(`${visible(id)} ${isRetried ? "is back in the queue" : "was already retried or removed"}.`);
    page.refresh();
    onRetried();
  };
  const mayRetry = covers(access, "write", { keyspace, prefix: directoryPrefix(prefix) });
  const columns = columnsOf(keyspace, prefix);
  if (mayRetry)
    columns.push({
      title: "Action",
      cell: ({ id }) => (
        <button type="button" disabled={action.isBusy} onClick={() => action.run(() => retry(id))}>
          Retry
        </button>
      ),
    });
  const controls = [
    !mayRetry && (
      <span key="note" class="note">
        Your token may not retry them. That needs write access to{" "}
        <code>{visible(directoryPrefix(prefix))}</code>, and it has only: {grantsText(access)}
      </span>
    ),
    <button key="reload" type="button" onClick={page.refresh}>
      Reload
    </button>,
  ];
  return (
    <Card title="Failed jobs" note={<span class="mono">{visible(name)}</span>} controls={controls}>
      <Failure error={action.error} />
      {result !== undefined && <Notice tone="info">{result}</Notice>}
      <PagedTable
        from={page}
        pager={pager}
        stacks
        columns={columns}
        keyOf={({ key }) => key}
        empty={cursor === undefined ? "This queue has no failed job." : "No more failed jobs."}
      />
    </Card>
  );
}
