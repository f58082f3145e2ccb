import type { Activity, Cluster, ClusterNode, Status, Tone, Views } from "../../api/types.ts";
import { bytes, count, duration, percent, plural, rate, time, words } from "../../logic/format.ts";
import { visible } from "../../logic/keys.ts";
import { useDashboard } from "../../state/dashboard.ts";
import { usePoll } from "../../state/use-poll.ts";
import { Badge, Card, Meter, NodeLink, Stats } from "../../ui/basics.tsx";
import { type Column, Table } from "../../ui/table.tsx";

const livenessTones: Readonly<Record<ClusterNode["liveness"], Tone>> = {
  up: "good",
  suspect: "warning",
  down: "critical",
};

export function NodeState({ node }: { readonly node: ClusterNode }) {
  const { liveness, membership, ailment, joining = false, clock_off: isClockOff } = node;
  return (
    <span class="badges">
      <Badge tone={membership === "decommissioned" || joining ? "neutral" : livenessTones[liveness]}>
        {joining ? "joining" : liveness}
      </Badge>
      {membership !== "active" && <Badge tone="info">{membership}</Badge>}
      {ailment !== null && <Badge tone="warning">{words(ailment)}</Badge>}
      {node.damage !== undefined && <Badge tone="critical">damaged</Badge>}
      {node.slowness !== undefined && <Badge tone="warning">slow</Badge>}
      {node.saturation !== undefined && <Badge tone="warning">saturated</Badge>}
      {isClockOff && <Badge tone="warning">clock off</Badge>}
    </span>
  );
}

export function uptimeMs({ liveness, started_at: at }: ClusterNode, nowMs: number): number | null {
  if (liveness !== "up" || at === null) return null;
  return Math.max(1, Math.round((nowMs - Date.parse(at)) / 1_000)) * 1_000;
}

/** A node lists its directory for each request, so this is asked seldom, and of one node at a time. */
function useDisks({ nodes }: Status): ReadonlyMap<string, ClusterNode["disk"]> {
  const { api } = useDashboard();
  const up = nodes.filter(({ liveness }) => liveness === "up").map(({ name }) => name);
  const load = async (): Promise<Map<string, ClusterNode["disk"]>> => {
    const disks = new Map<string, ClusterNode["disk"]>();
    for (const name of up) disks.set(name, (await api.poll.getNode(name)).disk);
    return disks;
  };
  return usePoll(`up ${up}`, load, 30_000 + 5_000 * up.length).data ?? new Map();
}

function DiskUsage({ disk }: { readonly disk: ClusterNode["disk"] }) {
  const parts = Object.entries(disk ?? {}).map(
    ([name, size]) => `${name.replace("_bytes", "")}: ${bytes(size)}`,
  );
  return <span title={parts.join("\n")}>{bytes(disk?.total_bytes)}</span>;
}

/** The number is a share of one core, and the meter a share of the node's own capacity. */
function Load({ node: { cores, capacity_cores: capacity } }: { readonly node: ClusterNode }) {
  if (cores == null || capacity == null) return <>{percent(cores)}</>;
  return (
    <span title={`${percent(cores)} of a core, of at most ${percent(capacity)}`}>
      {percent(cores)} <Meter share={cores / capacity} />
    </span>
  );
}

export function NodeTable({
  status,
  activity,
}: {
  readonly status: Status;
  readonly activity: Activity | undefined;
}) {
  const { nodes, atMs } = status;
  const disks = useDisks(status);
  const rates = new Map(activity?.sources.map(({ name, requests_per_s: perSecond }) => [name, perSecond]));
  const counted = (title: string, of: (node: ClusterNode) => number): Column<ClusterNode> => {
    const most = Math.max(...nodes.map(of));
    const cell = (node: ClusterNode) => (
      <>
        {count(of(node))} <Meter share={of(node) / most} />
      </>
    );
    return { title, class: "number", cell };
  };
  const columns: Column<ClusterNode>[] = [
    { title: "Node", class: "strong", cell: ({ name }) => <NodeLink name={name} /> },
    { title: "State", cell: (node) => <NodeState node={node} /> },
    counted("Leaders", ({ leaders }) => leaders),
    counted("Replicas", ({ replicas }) => replicas),
    { title: "CPU", class: "number", cell: (node) => <Load node={node} /> },
    { title: "Requests/s", class: "number", cell: ({ name }) => rate(rates.get(name)) },
    { title: "Data", class: "number", cell: (node) => bytes(node.bytes) },
    { title: "On disk", class: "number", cell: ({ name }) => <DiskUsage disk={disks.get(name)} /> },
    { title: "Disk free", class: "number", cell: (node) => bytes(node.disk_free_bytes) },
    { title: "Sync p99", class: "number minor", cell: (node) => duration(node.fsync_p99_ms) },
    { title: "Tier", cell: ({ tier = "warm" }) => tier },
    { title: "Version", cell: ({ version, commit }) => <span title={commit}>{version}</span> },
    { title: "Uptime", class: "number minor", cell: (node) => duration(uptimeMs(node, atMs)) },
    {
      title: "Address and labels",
      class: "wide muted minor",
      cell: ({ http, labels }) =>
        visible([http, ...Object.entries(labels).map((label) => label.join("="))].join(" · ")),
    },
  ];
  return (
    <Card title="Nodes">
      <div class="nodes">
        <Table
          columns={columns}
          rows={nodes}
          keyOf={({ id }) => id}
          empty="No node has joined."
          pageRows={24}
        />
      </div>
    </Card>
  );
}

/** Shown only if the cluster has cold nodes. */
export function Tiers({ cluster: { tiers } }: { readonly cluster: Cluster }) {
  if (tiers.cold.nodes === 0) return null;
  const items = (["hot", "warm", "cold"] as const).map((name) => {
    const { nodes, bytes: held, read_share: share } = tiers[name];
    const label =
      name === "hot" ? "Hot, in memory" : `${name === "warm" ? "Warm" : "Cold"}, on ${plural(nodes, "node")}`;
    return [label, `${bytes(held)} · ${percent(share)} of reads`] as const;
  });
  return (
    <Card title="Tiers" note={tiers.note}>
      <Stats items={[...items, ["Replicas on the wrong tier", count(tiers.misplaced_replicas)]]} />
    </Card>
  );
}

type View = Views["views"][number];

const viewColumns: readonly Column<View>[] = [
  { title: "Node", class: "strong", cell: ({ node }) => <NodeLink name={node} /> },
  {
    title: "Placement",
    cell: ({ placement_has_quorum: has }) =>
      has === null ? (
        "not a member"
      ) : (
        <Badge tone={has ? "good" : "critical"}>{has ? "has a quorum" : "no quorum"}</Badge>
      ),
  },
  { title: "Replicas", class: "number", cell: ({ replicas }) => count(replicas) },
  { title: "Without a quorum", class: "number", cell: (view) => count(view.shards_without_quorum.length) },
  { title: "Leaders", class: "number", cell: ({ leaders }) => count(leaders) },
  {
    title: "Heartbeats from other nodes",
    class: "wide",
    cell: ({ peers }) => (
      <span class="badges">
        {peers.map(({ name, up, heard_at: at }) => (
          <Badge key={name} tone={up ? "good" : at === null ? "neutral" : "critical"}>
            {name}: {up ? "now" : at === null ? "none" : `last at ${time(at)}`}
          </Badge>
        ))}
      </span>
    ),
  },
];

export function ViewTable({ views: { views, missing } }: { readonly views: Views }) {
  return (
    <Card
      title="What the reachable nodes know"
      note={missing.length === 0 ? undefined : `no report from ${missing.join(", ")}`}
    >
      <Table columns={viewColumns} rows={views} keyOf={({ node }) => node} empty="No node responds." />
    </Card>
  );
}
