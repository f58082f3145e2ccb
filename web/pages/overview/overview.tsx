import { hasListings } from "../../api/api.ts";
import type { Activity, ClusterEvent, Status } from "../../api/types.ts";
import { mergeActivity, refetchAfterMs } from "../../logic/activity.ts";
import { eventsKept, groupEvents } from "../../logic/events.ts";
import { count, duration, names, time } from "../../logic/format.ts";
import { type Verdict, verdictOf } from "../../logic/verdict.ts";
import { useDashboard } from "../../state/dashboard.ts";
import { type ClusterState, pauseMsFor } from "../../state/use-cluster.ts";
import { type Polled, usePoll } from "../../state/use-poll.ts";
import { Card, Loaded, Stats } from "../../ui/basics.tsx";
import { EventList } from "../../ui/event-list.tsx";
import { RunningJobs } from "../plans/jobs.tsx";
import { Charts } from "./charts.tsx";
import { NodeTable, Tiers, ViewTable } from "./nodes.tsx";

const activityPauseMs = 5_000;

export function OverviewPage() {
  const { api, cluster } = useDashboard();
  const status = cluster.data?.status;
  const activity = usePoll<Activity>(
    "activity",
    async (old) => mergeActivity(old, await api.activity(refetchAfterMs(old))),
    () => activityPauseMs,
  );
  const events = usePoll<readonly ClusterEvent[]>(
    status && "events",
    async (old = []) => {
      const last = status !== undefined && hasListings(status) ? { last: eventsKept } : {};
      const fresh = await api.poll.listEvents({ since: old.at(-1)?.id ?? 0, ...last });
      return [...old, ...fresh].slice(-eventsKept);
    },
    () => pauseMsFor(status, 2),
  );
  return (
    <Loaded from={cluster}>
      {(state) => <Overview state={state} activity={activity} events={events} />}
    </Loaded>
  );
}

interface OverviewProps {
  readonly state: ClusterState;
  readonly activity: Polled<Activity>;
  readonly events: Polled<readonly ClusterEvent[]>;
}

function Overview({ state, activity, events }: OverviewProps) {
  const { status, views, noticedMs } = state;
  const current = views === undefined ? status : undefined;
  const verdict = current === undefined ? state.verdict : verdictOf(current, events.data);
  const missing = activity.data?.missing ?? [];
  return (
    <>
      <section class={`card verdict ${verdict.tone}`} aria-label="Verdict">
        <VerdictText verdict={verdict} noticedMs={noticedMs} />
        {current !== undefined && <Counts status={current} />}
      </section>
      {views !== undefined && <ViewTable views={views} />}
      {current !== undefined && <RunningJobs running={current.running} />}
      <Charts activity={activity} />
      {missing.length > 0 && <p class="note">The charts lack the requests of {names(missing)}.</p>}
      {current !== undefined && <NodeTable status={current} activity={activity.data} />}
      {current !== undefined && <Tiers cluster={current.cluster} />}
      {status !== undefined && (
        <Card title="Recent events">
          <Loaded from={events}>{(all) => <EventList groups={groupEvents(all)} />}</Loaded>
        </Card>
      )}
    </>
  );
}

function VerdictText({ verdict, noticedMs }: { readonly verdict: Verdict; readonly noticedMs: number }) {
  const { tone, label, sentence, sinceMs, details } = verdict;
  const since =
    sinceMs === undefined
      ? `Since ${time(noticedMs)} or earlier.`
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
  return (
    <Stats
      items={[
        ["Nodes up", `${up} / ${members.length}`],
        ["Healthy shards", `${count(cluster.shards.healthy)} / ${count(cluster.shards.total)}`],
        ["Placement leader", cluster.placement.leader],
      ]}
    />
  );
}
