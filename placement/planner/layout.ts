import type { GroupId, NodeId } from "#proto";

export interface LayoutNode {
  readonly id: NodeId;
  /** The node's share of replicas, relative to other nodes. */
  readonly weight: number;
  readonly labels: Readonly<Record<string, string>>;
  readonly acceptsReplicas: boolean;
  /** The space available for new replicas. */
  readonly freeBytes: number;
}

export interface LayoutShard {
  readonly id: GroupId;
  /** The nodes of its voters, as they will be after the running operation. */
  readonly on: readonly NodeId[];
  readonly leader?: NodeId;
  readonly bytes: number;
  /** False if the shard is busy or cannot have a leader. Plans do not move it. */
  readonly movable: boolean;
}

export interface ReplicaMove {
  readonly shard: GroupId;
  readonly from: NodeId;
  readonly to: NodeId;
  readonly bytes: number;
}

/** The labels that define failure domains, largest first. Sharing a zone is worse than sharing a host. */
const failureLabels = ["zone", "host"] as const;
/** A pair in one zone outweighs any number of pairs on one host. */
const labelWeights = [1_000, 1] as const;

/** The lower bound of the size unit. Much smaller shards are balanced by count alone. */
const sizeUnitMinBytes = 1024 * 1024;

/**
 * A mutable copy of the replica layout, on which the planner simulates moves. A replica costs 1, plus 1 for each
 * mean shard size of data. The load of a node is the cost of its replicas divided by its weight.
 */
export class Layout {
  readonly nodes: ReadonlyMap<NodeId, LayoutNode>;
  readonly shards: ReadonlyMap<GroupId, LayoutShard>;
  readonly #on = new Map<GroupId, NodeId[]>();
  readonly #cost = new Map<NodeId, number>();
  readonly #free = new Map<NodeId, number>();
  readonly #held = new Map<NodeId, Set<GroupId>>();
  readonly #unit: number;

  constructor(nodes: readonly LayoutNode[], shards: readonly LayoutShard[]) {
    this.nodes = new Map(nodes.map((node) => [node.id, node]));
    this.shards = new Map(shards.map((shard) => [shard.id, shard]));
    const bytes = shards.reduce((sum, shard) => sum + shard.bytes, 0);
    this.#unit = Math.max(sizeUnitMinBytes, bytes / Math.max(1, shards.length));
    for (const node of nodes) {
      this.#cost.set(node.id, 0);
      this.#held.set(node.id, new Set());
      this.#free.set(node.id, node.freeBytes);
    }
    for (const shard of shards) {
      this.#on.set(shard.id, [...shard.on]);
      for (const node of shard.on) this.#put(shard, node);
    }
  }

  #put(shard: LayoutShard, node: NodeId): void {
    this.#cost.set(node, (this.#cost.get(node) ?? 0) + this.costOf(shard));
    const held = this.#held.get(node) ?? new Set();
    this.#held.set(node, held.add(shard.id));
  }

  costOf(shard: LayoutShard): number {
    return 1 + shard.bytes / this.#unit;
  }

  on(shard: GroupId): readonly NodeId[] {
    return this.#on.get(shard) ?? [];
  }

  /** Returns the shards that have a replica on the node. */
  held(node: NodeId): ReadonlySet<GroupId> {
    return this.#held.get(node) ?? new Set();
  }

  load(node: NodeId): number {
    return (this.#cost.get(node) ?? 0) / (this.nodes.get(node)?.weight ?? 1);
  }

  /** Returns the load that one replica of the shard adds to a node. */
  share(shard: LayoutShard, node: NodeId): number {
    return this.costOf(shard) / (this.nodes.get(node)?.weight ?? 1);
  }

  /** Whether the node accepts replicas, has no replica of this shard, and has space for one. */
  fits(shard: LayoutShard, node: NodeId): boolean {
    const there = this.nodes.get(node);
    return (
      there?.acceptsReplicas === true && !this.on(shard.id).includes(node) && this.#hasSpace(shard, node)
    );
  }

  #hasSpace(shard: LayoutShard, node: NodeId): boolean {
    return (this.#free.get(node) ?? 0) > shard.bytes;
  }

  move({ shard: id, from, to }: Pick<ReplicaMove, "shard" | "from" | "to">): ReplicaMove {
    const shard = this.shards.get(id);
    const bytes = shard?.bytes ?? 0;
    const on = this.on(id).map((node) => (node === from ? to : node));
    this.#on.set(id, on);
    if (shard !== undefined) {
      this.#cost.set(from, (this.#cost.get(from) ?? 0) - this.costOf(shard));
      this.#held.get(from)?.delete(id);
      this.#free.set(to, (this.#free.get(to) ?? 0) - bytes);
      this.#put(shard, to);
    }
    return { shard: id, from, to, bytes };
  }

  /** Scores how much these nodes share failure domains. 0 means not at all. */
  conflicts(on: readonly NodeId[]): number {
    let sum = 0;
    for (const [i, a] of on.entries()) {
      for (const b of on.slice(i + 1)) sum += this.#pairConflicts(a, b);
    }
    return sum;
  }

  #pairConflicts(a: NodeId, b: NodeId): number {
    const [one, other] = [this.nodes.get(a)?.labels ?? {}, this.nodes.get(b)?.labels ?? {}];
    return failureLabels.reduce((sum, label, i) => {
      const same = one[label] !== undefined && one[label] === other[label];
      return same ? sum + (labelWeights[i] ?? 0) : sum;
    }, 0);
  }

  /** Returns the shard's conflict score after a move from `from` to `to`. */
  conflictsAfter(shard: GroupId, from: NodeId, to: NodeId): number {
    return this.conflicts(this.on(shard).map((node) => (node === from ? to : node)));
  }

  /** Chooses the target for the replica on `from`: the node with the fewest conflicts, then with the lowest load. */
  bestFor(shard: LayoutShard, from: NodeId): NodeId | undefined {
    let best: { node: NodeId; conflicts: number; load: number } | undefined;
    for (const node of this.nodes.keys()) {
      if (!this.fits(shard, node)) continue;
      const conflicts = this.conflictsAfter(shard.id, from, node);
      const load = this.load(node) + this.share(shard, node);
      const better =
        best === undefined ||
        conflicts < best.conflicts ||
        (conflicts === best.conflicts && load < best.load);
      if (better) best = { node, conflicts, load };
    }
    return best?.node;
  }

  /** Returns the `spread` of the loads of the nodes that accept replicas. 0 is perfect balance. */
  imbalance(): number {
    const loads = [...this.nodes.values()]
      .filter((node) => node.acceptsReplicas)
      .map((node) => this.load(node.id));
    return spread(loads);
  }
}

/** Returns (max − min) / mean, or 0 if the mean is 0. */
export function spread(values: readonly number[]): number {
  const mean = values.reduce((sum, value) => sum + value, 0) / Math.max(1, values.length);
  return mean === 0 ? 0 : (Math.max(...values) - Math.min(...values)) / mean;
}
