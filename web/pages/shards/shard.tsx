import type { Keyspace, Shard, Why } from "../../api/types.ts";
import { bytes, capital, count, names, percent, rate, time, words } from "../../logic/format.ts";
import { rangeText } from "../../logic/keys.ts";
import { hrefOf } from "../../logic/route.ts";
import { shardScrubText } from "../../logic/scrub.ts";
import { useDashboard } from "../../state/dashboard.ts";
import { pauseMsFor } from "../../state/use-cluster.ts";
import { usePoll } from "../../state/use-poll.ts";
import { Badge, Card, Loaded, NodeLink, Notice, PageHead, Stats } from "../../ui/basics.tsx";
import { EventList } from "../../ui/event-list.tsx";
import { type Column, Table } from "../../ui/table.tsx";
import { HealthBadge, toneOfReplica } from "./shard-table.tsx";

const replicaColumns: readonly Column<Shard["replicas"][number]>[] = [
  { title: "Node", class: "strong", cell: ({ node }) => <NodeLink name={node} /> },
  { title: "State", cell: ({ state }) => <Badge tone={toneOfReplica(state)}>{words(state)}</Badge> },
  { title: "Role", class: "wide", cell: ({ role }) => role },
  { title: "Lag in entries", class: "number", cell: (replica) => count(replica.match_lag) },
];

export function ShardPage({
  id,
  keyspaces,
}: {
  readonly id: number;
  readonly keyspaces: readonly Keyspace[];
}) {
  const { api, cluster } = useDashboard();
  const status = cluster.data?.status;
  const seldomMs = pauseMsFor(status, 4);
  const shard = usePoll("shard", () => api.poll.getShard(id), pauseMsFor(status));
  // A change of membership or leader is what adds decisions and events.
  const state =
    shard.data && `${shard.data.epoch.version} ${shard.data.epoch.conf_version} ${shard.data.term}`;
  const why = usePoll(state, () => api.poll.explainShard(id), seldomMs);
  const events = usePoll(`events ${state}`, () => api.poll.listShardEvents(id), seldomMs);
  const operation = status?.running.find((one) => one.id === shard.data?.operation);
  const title = (
    <>
      <a href={hrefOf("shards", { keyspace: shard.data?.keyspace ?? undefined })}>Shards</a>{" "}
      <span class="muted">/</span> Shard {id} {shard.data !== undefined && <HealthBadge {...shard.data} />}
    </>
  );
  return (
    <>
      <PageHead title={title} />
      {operation !== undefined && (
        <Notice
          tone="info"
          action={
            <a href={hrefOf("plans", { operation: operation.part_of ?? operation.id })}>Show progress</a>
          }
        >
          <strong>Running:</strong> {operation.reason}
          {operation.blocked_by !== undefined && ` (${operation.blocked_by})`}
        </Notice>
      )}
      <Loaded from={shard}>
        {(found) => (
          <>
            <Facts shard={found} keyspace={keyspaces.find(({ name }) => name === found.keyspace)} />
            <div class="halves">
              <Card title="Why it is here">
                <Loaded from={why}>{(reasons) => <Reasons why={reasons} />}</Loaded>
              </Card>
              <Card title="Replicas">
                <Table
                  columns={replicaColumns}
                  rows={found.replicas}
                  keyOf={(replica) => replica.replica_id}
                  empty="None."
                />
              </Card>
            </div>
          </>
        )}
      </Loaded>
      <Card title="Events">
        <Loaded from={events}>
          {(all) => <EventList groups={all.toReversed().map((event) => ({ event, count: 1 }))} />}
        </Loaded>
      </Card>
    </>
  );
}

function Facts({ shard, keyspace }: { readonly shard: Shard; readonly keyspace: Keyspace | undefined }) {
  return (
    <section class="card" aria-label="Facts">
      <Stats
        items={[
          ["Keyspace", shard.keyspace ?? "–"],
          ["Range", keyspace === undefined ? "–" : rangeText(shard, keyspace)],
          ["Leader", shard.leader === null ? "none" : `${shard.leader}, term ${shard.term}`],
          ["Tier", shard.tier ?? "warm"],
          ["Size", bytes(shard.bytes)],
          ["Keys", count(shard.keys)],
          ["CPU, of one core", percent(shard.cores)],
          ["Reads/s", rate(shard.reads_per_s)],
          ["Writes/s", rate(shard.writes_per_s)],
          ["Scrubbed", shardScrubText(shard)],
        ]}
      />
    </section>
  );
}

function Reasons({ why: { decisions, copysets, tier } }: { readonly why: Why }) {
  return (
    <div class="body">
      {copysets.length > 0 && (
        <p>
          Placement assigns it to {copysets.length === 1 ? "the copyset" : "the copysets"}{" "}
          {copysets.map(names).join("; ")}. {capital(tier.reason)}.
        </p>
      )}
      {decisions.length === 0 && <p class="muted">Placement has recorded no decision about this shard.</p>}
      <ol class="timeline">
        {decisions.toReversed().map(({ at, kind, reason }) => (
          <li key={`${at} ${kind}`}>
            <strong>{capital(words(kind))}</strong> <span class="muted">{time(at)}</span>
            <p>{capital(reason)}</p>
          </li>
        ))}
      </ol>
    </div>
  );
}
