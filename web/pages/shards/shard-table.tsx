import { useMemo, useState } from "preact/hooks";
import type { ClusterNode, Keyspace, Operation, Shard, Tone } from "../../api/types.ts";
import { bytes, count, percent, rate, words } from "../../logic/format.ts";
import { rangeText } from "../../logic/keys.ts";
import { hrefOf } from "../../logic/route.ts";
import { isUnhealthy, leaderOf, type MapShard, type ReplicaState } from "../../logic/shard-map.ts";
import { navigate } from "../../state/browser.ts";
import { Badge, Card, Segments, Select, ShardLink } from "../../ui/basics.tsx";
import { type Column, Table } from "../../ui/table.tsx";

const healthTones: Readonly<Record<Shard["health"], Tone>> = {
  healthy: "good",
  under_replicated: "warning",
  leaderless: "critical",
};

export function HealthBadge({ health, condition }: Pick<Shard, "health" | "condition">) {
  if (condition === "changing") return <Badge tone="info">changing</Badge>;
  return <Badge tone={healthTones[health]}>{health.replace("_", "-")}</Badge>;
}

export function toneOfReplica(state: ReplicaState): Tone {
  if (state === "leader") return "info";
  return state === "follower" ? "neutral" : state === "missing" ? "critical" : "warning";
}

const orders = {
  key: () => 0,
  load: (a: MapShard, b: MapShard) =>
    (b.cores ?? 0) - (a.cores ?? 0) || b.reads + b.writes - a.reads - a.writes,
  size: (a: MapShard, b: MapShard) => b.bytes - a.bytes,
} as const;

interface ShardTableProps {
  readonly shards: readonly MapShard[];
  readonly moves: ReadonlyMap<number, Operation>;
  readonly keyspace: Keyspace;
  readonly nodes: readonly ClusterNode[];
  /** Lists only the shards with a replica there. */
  readonly node: string | undefined;
}

export function ShardTable({ shards, moves, keyspace, nodes, node = "" }: ShardTableProps) {
  const [filter, setFilter] = useState<"all" | "unhealthy" | "moving">("all");
  const [order, setOrder] = useState<keyof typeof orders>("key");
  const lists = useMemo(() => {
    const all = shards
      .filter(({ replicas }) => node === "" || replicas.some((r) => r.node === node))
      .sort(orders[order]);
    return {
      all,
      unhealthy: all.filter(isUnhealthy),
      moving: all.filter(({ id }) => moves.has(id)),
    };
  }, [shards, moves, node, order]);
  const controls = (
    <>
      <Segments
        label="Show"
        value={filter}
        onChange={setFilter}
        options={[
          ["all", `All ${count(lists.all.length)}`],
          ["unhealthy", `Unhealthy ${count(lists.unhealthy.length)}`],
          ["moving", `Moving ${count(lists.moving.length)}`],
        ]}
      />
      <Select
        label="Node"
        value={node}
        options={[["", "any"], ...nodes.map(({ name }) => [name, name] as const)]}
        onChange={(next) => navigate(hrefOf("shards", { keyspace: keyspace.name, node: next }))}
      />
      <Select
        label="Order"
        value={order}
        onChange={setOrder}
        options={[
          ["key", "by key"],
          ["load", "busiest first"],
          ["size", "largest first"],
        ]}
      />
    </>
  );
  return (
    <Card title="Shard list" controls={controls}>
      <Table
        key={filter + order + node}
        columns={columnsOf(keyspace, moves)}
        rows={lists[filter]}
        keyOf={({ id }) => id}
        empty="No shard matches."
      />
    </Card>
  );
}

function columnsOf(keyspace: Keyspace, moves: ShardTableProps["moves"]): Column<MapShard>[] {
  const replicasOf = ({ id, replicas }: MapShard) => (
    <span class="badges">
      {replicas.map(({ node, state }) => (
        <span key={node} class={`chip ${toneOfReplica(state)}`}>
          {state === "leader" || state === "follower" ? node : `${node}: ${words(state)}`}
        </span>
      ))}
      {moves.has(id) && (
        <span class="chip moving">{`${moves.get(id)?.from ?? "new"} → ${moves.get(id)?.to}`}</span>
      )}
    </span>
  );
  return [
    { title: "Shard", class: "strong", cell: ({ id }) => <ShardLink id={id} /> },
    { title: "Range", class: "clipped minor", cell: (shard) => rangeText(shard, keyspace) },
    { title: "Health", cell: ({ health }) => <HealthBadge health={health} /> },
    { title: "Leader", cell: (shard) => leaderOf(shard) ?? "–" },
    { title: "Replicas", class: "wide minor", cell: replicasOf },
    { title: "Size", class: "number minor", cell: (shard) => bytes(shard.bytes) },
    { title: "CPU", class: "number", cell: ({ cores }) => percent(cores) },
    { title: "Reads/s", class: "number", cell: ({ reads }) => rate(reads) },
    { title: "Writes/s", class: "number", cell: ({ writes }) => rate(writes) },
  ];
}
