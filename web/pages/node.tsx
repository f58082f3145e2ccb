import type { ClusterNode, Shard } from "../api/types.ts";
import { bytes, count, duration, percent, rate, time, words } from "../logic/format.ts";
import { visible } from "../logic/keys.ts";
import { hrefOf, type Route } from "../logic/route.ts";
import { lossText } from "../logic/verdict.ts";
import { navigate } from "../state/browser.ts";
import { useDashboard } from "../state/dashboard.ts";
import { useActivity, useWithoutNats } from "../state/use-activity.ts";
import { pauseMsFor } from "../state/use-cluster.ts";
import { usePoll } from "../state/use-poll.ts";
import { Badge, Card, Empty, Loaded, Notice, PageHead, Select, ShardLink, Stats } from "../ui/basics.tsx";
import { EmptyNodes } from "../ui/empty-nodes.tsx";
import { type Column, LoadedTable } from "../ui/table.tsx";
import { Charts, requestSpecs, type Spec } from "./overview/charts.tsx";
import { NodeState, uptimeMs } from "./overview/nodes.tsx";
import { HealthBadge, toneOfReplica } from "./shards/shard-table.tsx";

const share = (value: number | null | undefined): string => (value == null ? "–" : `${rate(value * 100)}%`);

const specs: readonly Spec[] = [
  {
    title: "CPU, of one core",
    series: [
      { field: "cpu", label: "process", colour: "accent" },
      { field: "loop_busy", label: "event loop", colour: "second" },
    ],
    format: share,
    topMin: 0.1,
  },
  {
    title: "Memory",
    series: [
      { field: "resident_bytes", label: "resident", colour: "accent" },
      { field: "heap_bytes", label: "heap", colour: "second" },
    ],
    format: bytes,
    topMin: 2 ** 20,
  },
  {
    title: "Disk",
    series: [{ field: "disk_used_bytes", label: "data directory", colour: "accent" }],
    format: bytes,
    topMin: 2 ** 20,
  },
  {
    title: "Event-loop delay",
    series: [
      { field: "loop_delay_mean_ms", label: "mean", colour: "accent" },
      { field: "loop_delay_max_ms", label: "longest", colour: "second" },
    ],
    format: duration,
    topMin: 10,
  },
  ...requestSpecs,
];

export function NodePage({ parameters }: Route) {
  const { access, cluster } = useDashboard();
  const { status, views } = cluster.data ?? {};
  const known = status?.nodes.map((node) => node.name) ?? [
    ...(views?.views.map(({ node }) => node) ?? []),
    ...(views?.missing ?? []),
  ];
  const name = parameters["name"] ?? (known.includes(access.server) ? access.server : known[0]);
  if (name === undefined) return <Loaded from={cluster}>{() => <Empty>No node has joined.</Empty>}</Loaded>;
  // Without a quorum the status is out of date, but the charts are not.
  const node = views === undefined ? status?.nodes.find((one) => one.name === name) : undefined;
  const emptiness = node && status?.cluster.empty_nodes.filter(({ nodes }) => nodes.includes(name));
  const title = (
    <>
      Node {visible(name)} {node !== undefined && <NodeState node={node} />}
    </>
  );
  return (
    <>
      <PageHead title={title}>
        <a href={hrefOf("slow", { server: name })}>Its slow requests</a>
        <Select
          label="Node"
          value={name}
          options={[...new Set([...known, name])].map((one) => [one, one])}
          onChange={(next) => navigate(hrefOf("nodes", { name: next }))}
        />
      </PageHead>
      <EmptyNodes title="No data on" groups={emptiness} />
      {node !== undefined && <Facts node={node} atMs={status?.atMs ?? 0} />}
      <NodeCharts key={name} name={name} />
      {node !== undefined && <Replicas key={`replicas ${name}`} name={name} />}
    </>
  );
}

function historyText({ history_bytes: used, history_budget_bytes: budget }: ClusterNode): string {
  return budget == null ? bytes(used) : `${bytes(used)} of ${bytes(budget)}`;
}

function Facts({ node, atMs }: { readonly node: ClusterNode; readonly atMs: number }) {
  const { name, heartbeat_age_ms: ageMs } = node;
  const isLost = node.liveness !== "up" && node.joining !== true;
  const withoutNats = useWithoutNats(isLost ? [name] : []);
  const labels = Object.entries(node.labels).map((label) => label.join("="));
  return (
    <>
      {isLost && (
        <Notice tone="warning">
          {lossText([name], withoutNats)}.{ageMs !== null && ` Its last report was at ${time(atMs - ageMs)}.`}
        </Notice>
      )}
      <section class="card" aria-label="State">
        <Stats
          items={[
            ["Replicas", count(node.replicas)],
            ["Leaders", count(node.leaders)],
            ["Data", bytes(node.bytes)],
            ["Of which history", historyText(node)],
            ["Disk free", bytes(node.disk_free_bytes)],
            ["Sync p99", duration(node.fsync_p99_ms)],
            ["Uptime", duration(uptimeMs(node, atMs))],
            ["Version", node.version],
            ["Commit", node.commit ?? "unknown"],
            ["Tier", node.tier ?? "warm"],
            ["Address", visible(node.http)],
            ["Labels", visible(labels.join(" ")) || "none"],
          ]}
        />
      </section>
    </>
  );
}

function NodeCharts({ name }: { readonly name: string }) {
  return <Charts specs={specs} activity={useActivity(name)} />;
}

function Replicas({ name }: { readonly name: string }) {
  const { api, cluster } = useDashboard();
  const shards = usePoll(
    name,
    () => api.poll.listShards({ node: name }),
    pauseMsFor(cluster.data?.status, 4),
  );
  const own = ({ replicas }: Shard) => replicas.find(({ node }) => node === name);
  const columns: Column<Shard>[] = [
    { title: "Shard", class: "strong", cell: ({ id }) => <ShardLink id={id} /> },
    { title: "Keyspace", cell: ({ keyspace }) => (keyspace === "_system" ? "(internal)" : keyspace) },
    {
      title: "This replica",
      cell: (shard) => {
        const state = own(shard)?.state ?? "missing";
        return <Badge tone={toneOfReplica(state)}>{words(state)}</Badge>;
      },
    },
    { title: "Shard's health", cell: (shard) => <HealthBadge {...shard} /> },
    { title: "Leader", class: "wide", cell: ({ leader }) => leader ?? "–" },
    { title: "Lag in entries", class: "number minor", cell: (shard) => count(own(shard)?.match_lag) },
    { title: "Size", class: "number minor", cell: (shard) => bytes(shard.bytes) },
    { title: "CPU", class: "number", cell: (shard) => percent(shard.cores) },
    { title: "Reads/s", class: "number", cell: (shard) => rate(shard.reads_per_s) },
    { title: "Writes/s", class: "number", cell: (shard) => rate(shard.writes_per_s) },
  ];
  return (
    <Card title="Replicas" controls={<a href={hrefOf("shards", { node: name })}>Shard map</a>}>
      <LoadedTable from={shards} columns={columns} keyOf={({ id }) => id} empty="It has no replica." />
    </Card>
  );
}
