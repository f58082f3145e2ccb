import { useState } from "preact/hooks";
import type { Activity, ClusterEvent, Status } from "../../api/types.ts";
import { archiveProblems } from "../../logic/archives.ts";
import { unhealthyOf } from "../../logic/conditions.ts";
import { eventsKept, groupEvents } from "../../logic/events.ts";
import { count, duration, names, time } from "../../logic/format.ts";
import { scrubProblems, scrubText } from "../../logic/scrub.ts";
import { survivalProblems, survivalStats } from "../../logic/survival.ts";
import { lostNodes, type Verdict, verdictOf } from "../../logic/verdict.ts";
import { useDashboard } from "../../state/dashboard.ts";
import { useActivity, useWithoutNats } from "../../state/use-activity.ts";
import { type ClusterState, pauseMsFor } from "../../state/use-cluster.ts";
import { type Polled, usePoll } from "../../state/use-poll.ts";
import { Card, Loaded, Notice, Segments, Stats } from "../../ui/basics.tsx";
import { EmptyNodes } from "../../ui/empty-nodes.tsx";
import { EventList } from "../../ui/event-list.tsx";
import { RunningJobs } from "../plans/jobs.tsx";
import { Archives } from "./archives.tsx";
import { Charts, requestSpecs } from "./charts.tsx";
import { Keyspaces } from "./keyspaces.tsx";
import { NodeTable, Tiers, ViewTable } from "./nodes.tsx";

export function OverviewPage() {
  const { cluster } = useDashboard();
  const activity = useActivity();
  return <Loaded from={cluster}>{(state) => <Overview state={state} activity={activity} />}</Loaded>;
}

function Overview({
  state,
  activity,
}: {
  readonly state: ClusterState;
  readonly activity: Polled<Activity>;
}) {
  const { status, views, noticedMs } = state;
  const current = views === undefined ? status : undefined;
  const [shown, setShown] = useState<"notable" | "all">("notable");
  const events = useEvents(status, shown === "all");
  const withoutNats = useWithoutNats(current === undefined ? [] : lostNodes(current).map(({ name }) => name));
  const verdict = current === undefined ? state.verdict : verdictOf(current, events.data, withoutNats);
  const missing = activity.data?.missing ?? [];
  const { cluster } = current ?? {};
  const problems =
    cluster === undefined
      ? []
      : [...survivalProblems(cluster), ...archiveProblems(cluster.archives), ...scrubProblems(cluster.scrub)];
  const options = [
    ["notable", "Without routine moves"],
    ["all", "All"],
  ] as const;
  const filter = status !== undefined && (
    <Segments label="Events" value={shown} options={options} onChange={setShown} />
  );
  return (
    <>
      <section class={`card verdict ${verdict.tone}`} aria-label="Verdict">
        <VerdictText verdict={verdict} noticedMs={noticedMs} />
        {current !== undefined && <Counts status={current} />}
      </section>
      {problems.map((text) => (
        <Notice key={text} tone="warning">
          {text}
        </Notice>
      ))}
      <EmptyNodes title="No data on" groups={cluster?.empty_nodes} />
      {views !== undefined && <ViewTable views={views} />}
      {current !== undefined && <RunningJobs running={current.running} />}
      <Charts specs={requestSpecs} activity={activity} />
      {missing.length > 0 && <p class="note">The charts get no new samples from {names(missing)}.</p>}
      {current !== undefined && <NodeTable status={current} activity={activity.data} />}
      {current !== undefined && <Keyspaces />}
      {current !== undefined && <Archives cluster={current.cluster} />}
      {current !== undefined && <Tiers cluster={current.cluster} />}
      {status !== undefined && (
        <Card title="Recent events" controls={filter}>
          <Loaded from={events}>{(all) => <EventList key={shown} groups={groupEvents(all)} />}</Loaded>
        </Card>
      )}
    </>
  );
}

function useEvents(status: Status | undefined, routine: boolean): Polled<readonly ClusterEvent[]> {
  const { api } = useDashboard();
  return usePoll<readonly ClusterEvent[]>(
    status && `events ${routine}`,
    async (old = []) => {
      const query = { since: old.at(-1)?.id ?? 0, last: eventsKept, routine };
      return [...old, ...(await api.events(query))].slice(-eventsKept);
    },
    pauseMsFor(status, 2),
  );
}

function VerdictText({ verdict, noticedMs }: { readonly verdict: Verdict; readonly noticedMs: number }) {
  const { tone, label, sentence, sinceMs, orEarlier = false, details } = verdict;
  const since =
    sinceMs === undefined || orEarlier
      ? `Since ${time(sinceMs ?? noticedMs)} or earlier.`
      : `Since ${time(sinceMs)} (${duration(1_000 * Math.max(1, Math.round((Date.now() - sinceMs) / 1_000)))}).`;
  return (
    <div>
      <h1 aria-live="polite">
        <strong>{label}.</strong> {sentence}
      </h1>
      {(tone === "warning" || tone === "critical") && <p class="muted">{since}</p>}
      {details.map((detail) => (
        <p key={detail}>{detail}</p>
      ))}
    </div>
  );
}

function Counts({ status: { cluster, nodes } }: { readonly status: Status }) {
  const members = nodes.filter(({ membership }) => membership !== "decommissioned");
  const up = members.filter(({ liveness }) => liveness === "up").length;
  const { user } = cluster.shard_conditions;
  return (
    <Stats
      items={[
        ["Nodes up", `${up} / ${members.length}`],
        ["Healthy shards", `${count(user.total - unhealthyOf(user))} / ${count(user.total)}`],
        ...survivalStats(cluster),
        ["Scrubbed", scrubText(cluster.scrub)],
        ["Placement leader", cluster.placement.leader],
      ]}
    />
  );
}
