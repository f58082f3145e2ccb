import { Fragment } from "preact";
import { useMemo, useState } from "preact/hooks";
import { directoryPrefix, QueueDirectory, type QueueStatus } from "#client/internal";
import { count, time } from "../../logic/format.ts";
import { visible } from "../../logic/keys.ts";
import { covers, grantsOf, grantsText, grantText, listableScope } from "../../logic/permissions.ts";
import { type CountedQueue, countQueues, pauseMs } from "../../logic/queues.ts";
import { hrefOf, type Route } from "../../logic/route.ts";
import { navigate } from "../../state/browser.ts";
import { useDashboard } from "../../state/dashboard.ts";
import { usePoll } from "../../state/use-poll.ts";
import { Badge, Card, Notice, PageHead } from "../../ui/basics.tsx";
import { KeyspaceSelect, PrefixForm, Scoped, usePrefixField } from "../../ui/scope.tsx";
import { type Column, PagedTable, useCursors } from "../../ui/table.tsx";
import { FailedJobs } from "./failed-jobs.tsx";
import { FindJob } from "./find-job.tsx";
import { Schedules } from "./schedules.tsx";

const pageQueues = 10;

type Row = CountedQueue & QueueStatus;

interface Place {
  readonly keyspace: string;
  /** The queues' `prefix` option. */
  readonly prefix: string;
}

export function QueuesPage({ parameters }: Route) {
  const { access } = useDashboard();
  const granted = listableScope(access, { keyspace: "default", prefix: "" });
  const { keyspace = granted.keyspace, prefix = "", queue } = parameters;
  const place = { keyspace, prefix };
  const field = usePrefixField(prefix, (next) => hrefOf("queues", { keyspace, prefix: next }));
  return (
    <>
      <PageHead title="Queues">
        <KeyspaceSelect
          keyspace={keyspace}
          onChange={(next) => navigate(hrefOf("queues", { keyspace: next }))}
        />
        <PrefixForm field={field} placeholder="Prefix option, if any" />
      </PageHead>
      <Scoped field={field}>
        {covers(access, "read", { keyspace, prefix: directoryPrefix(prefix) }) ? (
          <Queues key={hrefOf("queues", place)} place={place} selected={queue} />
        ) : (
          <Forbidden {...place} />
        )}
      </Scoped>
    </>
  );
}

function Forbidden({ keyspace, prefix }: Place) {
  const { access } = useDashboard();
  // A grant for the keys of one queue is not a `prefix` option.
  const links = grantsOf(access, "read")
    .filter((grant) => grant.prefix?.includes(directoryPrefix("")) !== true)
    .map((grant) => (
      <a key={grantText(grant)} href={hrefOf("queues", { keyspace: grant.keyspace, prefix: grant.prefix })}>
        Show the queues of {grant.keyspace}
        {grant.prefix !== undefined && ` with the prefix ${visible(grant.prefix)}`}
      </a>
    ));
  return (
    <Notice tone="warning" action={links}>
      <strong>Your token may not read these queues.</strong> It needs to read the keys of the keyspace{" "}
      {keyspace} that start with <code>{visible(directoryPrefix(prefix))}</code>, and has only:{" "}
      {grantsText(access)}
    </Notice>
  );
}

function columnsOf(place: Place): readonly Column<Row>[] {
  return [
    {
      title: "Queue",
      class: "wide mono",
      cell: ({ name }) => <a href={hrefOf("queues", { ...place, queue: name })}>{visible(name)}</a>,
    },
    { title: "Waiting", class: "number", cell: ({ waiting }) => count(waiting) },
    { title: "Delayed", class: "number", cell: ({ delayed }) => count(delayed) },
    { title: "Active", class: "number", cell: ({ active }) => count(active) },
    {
      title: "Failed",
      class: "number",
      cell: ({ failed }) => (failed === 0 ? 0 : <Badge tone="critical">{count(failed)}</Badge>),
    },
    { title: "Schedules", class: "number", cell: ({ schedules }) => count(schedules) },
    { title: "State", cell: ({ isPaused }) => (isPaused ? <Badge tone="warning">paused</Badge> : "open") },
    { title: "Counted", class: "number muted", cell: ({ atMs }) => time(atMs) },
  ];
}

function Queues({ place, selected }: { readonly place: Place; readonly selected: string | undefined }) {
  const { api } = useDashboard();
  const directory = useMemo(() => new QueueDirectory(api.kv.keyspace(place.keyspace), place.prefix), [api]);
  const earlier = useMemo(() => new Map<string, CountedQueue>(), [api]);
  const { cursor, pager } = useCursors();
  const page = usePoll(
    `page ${cursor}`,
    async () => {
      const { items, cursor: next } = await directory.names(pageQueues, cursor);
      const countOf = (name: string) => directory.open(name).counts();
      const counted = await countQueues(items, earlier, countOf, Date.now);
      // The status is cheap, so it is current even if the counts are not.
      const withStatus = async (queue: CountedQueue) => ({
        ...queue,
        ...(await directory.status(queue.name)),
      });
      return { items: await Promise.all(counted.map(withStatus)), cursor: next };
    },
    pauseMs,
  );
  const [retries, setRetries] = useState(0);
  const onRetried = (name: string): void => {
    setRetries((before) => before + 1);
    earlier.delete(name);
    page.refresh();
  };
  return (
    <>
      <Card title="Jobs by queue" note="A large queue is counted less often.">
        <PagedTable
          from={page}
          pager={pager}
          stacks
          columns={columnsOf(place)}
          keyOf={({ name }) => name}
          empty={`No queue is in this keyspace ${place.prefix === "" ? "without a" : "with this"} prefix.`}
        />
      </Card>
      {selected === undefined ? (
        page.data?.items[0] !== undefined && <p class="note">Select a queue to see its jobs and schedules.</p>
      ) : (
        <Fragment key={selected}>
          <FindJob directory={directory} name={selected} version={retries} />
          <FailedJobs
            {...place}
            directory={directory}
            name={selected}
            onRetried={() => onRetried(selected)}
          />
          <Schedules directory={directory} name={selected} />
        </Fragment>
      )}
    </>
  );
}
