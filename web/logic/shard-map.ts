/**
 * The model and the layout of the shard map. The horizontal axis is the index of a shard in key order.
 * @module
 */
import type { Operation, Shard, ShardMap } from "../api/types.ts";

export type ReplicaState = Shard["replicas"][number]["state"];

export interface MapShard {
  readonly id: number;
  /** In hex. */
  readonly start: string;
  readonly end: string;
  /** A shard in a routine change counts as healthy, as in the verdict. */
  readonly health: Shard["health"];
  readonly replicas: readonly { readonly node: string; readonly state: ReplicaState }[];
  readonly bytes: number;
  readonly reads: number;
  readonly writes: number;
  /** The CPU time of all its replicas, if the cluster reports it. */
  readonly cores?: number | null | undefined;
}

const states: Readonly<Record<string, ReplicaState>> = {
  L: "leader",
  f: "follower",
  m: "missing",
  n: "creating",
  j: "joining",
  o: "leaving",
  s: "snapshot",
  c: "catching_up",
};

export function fromShardMap(map: ShardMap): MapShard[] {
  const changing = new Set(map.changing);
  return map.ids.map((id, i) => ({
    id,
    start: map.starts[i] ?? "",
    end: map.starts[i + 1] ?? "",
    health: changing.has(id) ? "healthy" : (map.health[i] ?? "healthy"),
    replicas: (map.replicas[i] ?? []).map((node, r) => ({
      node: map.nodes[node] ?? "",
      state: states[map.states[i]?.[r] ?? ""] ?? "follower",
    })),
    bytes: map.bytes[i] ?? 0,
    reads: map.reads[i] ?? 0,
    writes: map.writes[i] ?? 0,
    cores: map.cores?.[i],
  }));
}

export function isUnhealthy({ health }: MapShard): boolean {
  return health !== "healthy";
}

export function leaderOf({ replicas }: MapShard): string | undefined {
  return replicas.find(({ state }) => state === "leader")?.node;
}

/** The running replica moves, by shard. */
export function movesOf(running: readonly Operation[]): Map<number, Operation> {
  const moves = running.filter(({ kind, to }) => to !== undefined && kind !== "transfer_leader");
  return new Map(moves.flatMap((move) => (move.shard === undefined ? [] : [[move.shard, move] as const])));
}

/** The shards from `from` up to, but not including, `to`. */
export interface Span {
  readonly from: number;
  readonly to: number;
}

/** Divides a span into at most `columnsMax` columns. Each shard is in exactly one. */
export function columnsOf({ from, to }: Span, columnsMax: number): Span[] {
  const columns = Math.max(0, Math.min(to - from, Math.floor(columnsMax)));
  const edge = (i: number): number => from + Math.floor((i * (to - from)) / columns);
  return Array.from({ length: columns }, (_, i) => ({ from: edge(i), to: edge(i + 1) }));
}

const zoomedMin = 8;

/** A span of `size` shards that is as nearly centred on `index` as the ends allow. */
export function spanAround(index: number, size: number, total: number): Span {
  const length = Math.min(total, Math.max(zoomedMin, Math.round(size)));
  const from = Math.max(0, Math.min(total - length, Math.round(index - (length - 1) / 2)));
  return { from, to: from + length };
}

/** Shifts a span as little as possible to include `index`. */
export function spanIncluding({ from, to }: Span, index: number): Span {
  const shift = index < from ? index - from : Math.max(0, index + 1 - to);
  return { from: from + shift, to: to + shift };
}

const conditions = ["lagging", "moving", "missing"] as const;
export type Condition = (typeof conditions)[number];

/** What one node has of the shards of one column. */
export interface Cell {
  replicas: number;
  leaders: number;
  /** The worst condition, so that one bad replica among 10,000 stays visible. */
  condition?: Condition;
}

export function cellsOf(
  shards: readonly MapShard[],
  moves: ReadonlyMap<number, Operation>,
): Map<string, Cell> {
  const cells = new Map<string, Cell>();
  const cellOf = (node: string): Cell => {
    const cell = cells.get(node) ?? { replicas: 0, leaders: 0 };
    cells.set(node, cell);
    return cell;
  };
  const report = (node: string, next: Condition): void => {
    const cell = cellOf(node);
    if (cell.condition === undefined || conditions.indexOf(next) > conditions.indexOf(cell.condition))
      cell.condition = next;
  };
  for (const { id, replicas } of shards) {
    const { from, to } = moves.get(id) ?? {};
    for (const node of [from, to]) if (node !== undefined) report(node, "moving");
    for (const { node, state } of replicas) {
      cellOf(node).replicas += 1;
      if (state === "leader") cellOf(node).leaders += 1;
      else if (state === "joining" || state === "leaving" || node === to) report(node, "moving");
      else if (state !== "follower") report(node, state === "missing" ? "missing" : "lagging");
    }
  }
  return cells;
}

export function worstHealth(shards: readonly MapShard[]): Shard["health"] {
  const has = (wanted: Shard["health"]): boolean => shards.some(({ health }) => health === wanted);
  return has("leaderless") ? "leaderless" : has("under_replicated") ? "under_replicated" : "healthy";
}
