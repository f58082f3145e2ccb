import { type GroupId, type NodeId, type Tier, tiers } from "#proto";
import { invariant } from "#runtime";
import { complete, type Steps, visitInSteps } from "../model/steps.ts";
import { formCopysets, Peers } from "./copysets.ts";
import { CpuLoads } from "./cpu-loads.ts";
import { type Disk, fullness, fullnessOf, isSameDisk } from "./disks.ts";
import { conflictsAmong, type Located, needsDistinctHosts, sharesHost } from "./failure-domains.ts";
import { compareRanks } from "./rank.ts";
import { type Target, Targets } from "./targets.ts";

export interface LayoutNode {
  readonly id: NodeId;
  /** The node's share of replicas, relative to other nodes. */
  readonly weight: number;
  readonly labels: Readonly<Record<string, string>>;
  readonly acceptsReplicas: boolean;
  /** The space available for new replicas. */
  readonly freeBytes: number;
  /** The size of the replicas that it is receiving, which its reported space may not yet reflect. */
  readonly incomingBytes?: number;
  /** Absent until the node has reported. */
  readonly disk?: Disk | undefined;
  /** Absent means warm. */
  readonly tier?: Tier;
}

export interface LayoutShard {
  readonly id: GroupId;
  /** The distinct nodes of its voters, as they will be after the running operation. */
  readonly on: readonly NodeId[];
  readonly leader?: NodeId | undefined;
  readonly bytes: number;
  /** False if the shard is busy or cannot have a leader. Plans do not move it. */
  readonly movable: boolean;
  /** Balancing is moving one of its replicas. */
  readonly isMoving?: boolean;
  /** The target of a running move that the plan may cancel. It is not in `on`, but has a partial copy. */
  readonly receiver?: NodeId | undefined;
  /** The nodes that it has recently left. Balancing prefers other shards for them. */
  readonly left?: readonly NodeId[] | undefined;
  /** The node of each of its recent departures for load. Balancing does not return it there (R124). */
  readonly relieved?: readonly NodeId[] | undefined;
  /** The tier on which its replicas belong. Absent means warm. */
  readonly tier?: Tier;
}

/** Shards on the same nodes, with their total size. */
export interface Placed {
  readonly on: readonly NodeId[];
  readonly bytes: number;
  /** Absent means 1. */
  readonly count?: number;
}

interface Placement {
  readonly on: readonly NodeId[];
  readonly shards: Set<LayoutShard>;
  /** The moves that bring such a shard closer to one copyset, once balancing has computed them. */
  gatherings?: readonly Pick<ReplicaMove, "from" | "to">[];
}

type Sized = Pick<LayoutShard, "bytes">;

export interface ReplicaMove {
  readonly shard: GroupId;
  readonly from: NodeId;
  readonly to: NodeId;
  readonly bytes: number;
}

/** The lower bound of the size unit. Much smaller shards are balanced by count alone. */
const sizeUnitMinBytes = 1024 * 1024;
/** In the choice of a target, a replica counts this much on a node in the copyset of the other replicas. */
const nearShares = 0.5;

/**
 * A mutable copy of the replica layout, on which the planner simulates moves. A replica costs 1, plus 1 for
 * each mean shard size of data. The load of a node is the cost of its replicas divided by its weight.
 */
export class Layout {
  readonly nodes: ReadonlyMap<NodeId, LayoutNode>;
  readonly shards: ReadonlyMap<GroupId, LayoutShard>;
  readonly hasBothTiers: boolean;
  /** Follows the simulated moves. */
  readonly cpu: CpuLoads;
  readonly #omitted: readonly Placed[];
  /** The nodes of the shards that have been moved. */
  readonly #on = new Map<GroupId, NodeId[]>();
  readonly #totals = new Map<NodeId, { count: number; bytes: number }>();
  readonly #targets: Targets;
  /** The bytes that running and simulated moves bring to each disk. A source frees its space much later. */
  #addedBytes = new Map<Disk["id"], number>();
  #held: Map<NodeId, Set<GroupId>> | undefined;
  readonly #reach = new Map<NodeId, ReadonlySet<NodeId>>();
  readonly #smallest = new Map<NodeId, LayoutShard | undefined>();
  #placements: Map<string, Placement> | undefined;
  readonly #unit: number;
  readonly #distinctHosts = new Map<number, boolean>();
  #copysets: readonly (readonly NodeId[])[] | undefined;
  #copysetOf: ReadonlyMap<NodeId, readonly NodeId[]> | undefined;

  /** @param omitted - further shards, which count for loads and copysets but are never moved */
  constructor(
    nodes: readonly LayoutNode[],
    shards: readonly LayoutShard[],
    omitted: readonly Placed[] = [],
    cpu: CpuLoads = new CpuLoads(),
  ) {
    this.cpu = cpu;
    this.nodes = new Map(nodes.map((node) => [node.id, node]));
    const byId = new Map<GroupId, LayoutShard>();
    for (const shard of shards) byId.set(shard.id, shard);
    this.shards = byId;
    this.hasBothTiers = new Set(nodes.map(({ id }) => this.tierOf(id))).size > 1;
    this.#omitted = omitted;
    this.#targets = new Targets(nodes.filter((node) => node.acceptsReplicas));
    for (const { id, incomingBytes: bytes = 0 } of nodes)
      this.#addedBytes.set(this.#diskOf(id), this.#addedWith({ bytes }, id));
    const all = { count: 0, bytes: 0 };
    for (const { on, bytes, count = 1 } of this.#placed()) {
      all.count += count;
      all.bytes += bytes;
      for (const node of on) this.#account(node, count, bytes);
    }
    this.#unit = Math.max(sizeUnitMinBytes, all.bytes / Math.max(1, all.count));
  }

  /** All shards, as they were before the simulated moves. */
  #placed(): Placed[] {
    return [...this.shards.values(), ...this.#omitted];
  }

  /** Returns an independent layout in the current state, with the same copysets. */
  copy(): Layout {
    return this.#copy(undefined);
  }

  /**
   * Runs a planner on each tier, and applies its moves to this layout. The planner sees only that tier's
   * shards, and no other node accepts replicas, so balance is judged within the tier and no move leaves it.
   */
  *planEachTier(plan: (tier: Layout) => Steps<ReplicaMove[]>): Steps<ReplicaMove[]> {
    if (!this.hasBothTiers) return yield* plan(this);
    const moves: ReplicaMove[] = [];
    for (const tier of this.eachTier()) for (const move of yield* plan(tier)) moves.push(this.move(move));
    return moves;
  }

  /** Returns the layout of each tier that has nodes, as `planEachTier` passes it. */
  eachTier(): Layout[] {
    return this.hasBothTiers ? tiers.map((tier) => this.#copy(tier)) : [this];
  }

  #copy(tier: Tier | undefined): Layout {
    const isKept = (node: NodeId): boolean => tier === undefined || this.tierOf(node) === tier;
    const nodes = [...this.nodes.values()].map((node) => ({
      ...node,
      acceptsReplicas: node.acceptsReplicas && isKept(node.id),
    }));
    const shards = [...this.shards.values()].map((shard) =>
      this.#on.has(shard.id) ? { ...shard, on: this.on(shard.id) } : shard,
    );
    const copy = new Layout(
      nodes,
      tier === undefined ? shards : shards.filter(({ on }) => on.some(isKept)),
      this.#omitted.filter(({ on }) => on.some(isKept)),
      this.cpu.copy(),
    );
    copy.#addedBytes = new Map(this.#addedBytes);
    copy.#copysets = this.copysets.filter((copyset) => copyset.every(isKept));
    return copy;
  }

  tierOf(node: NodeId): Tier {
    return this.nodes.get(node)?.tier ?? "warm";
  }

  isInTier(shard: LayoutShard, node: NodeId): boolean {
    return this.tierOf(node) === (shard.tier ?? "warm");
  }

  /** Returns the nodes that hold a replica of the shard but are not in its tier. */
  misplaced(shard: LayoutShard): NodeId[] {
    return this.on(shard.id).filter((node) => !this.isInTier(shard, node));
  }

  peers(): Peers {
    const peers = this.#peersWith([]);
    for (const { on, shards } of this.placements()) if (shards.size > 0) peers.add(on, shards.size);
    return peers;
  }

  #peersWith(placements: readonly (readonly NodeId[])[]): Peers {
    const peers = new Peers(placements);
    for (const { on, count = 1 } of this.#omitted) peers.add(on, count);
    return peers;
  }

  /** The copysets of the nodes that accept replicas, each within one tier. Simulated moves keep them. */
  get copysets(): readonly (readonly NodeId[])[] {
    if (this.#copysets !== undefined) return this.#copysets;
    const nodes = [...this.nodes.values()].filter((node) => node.acceptsReplicas);
    const size = this.#placed().reduce((most, { on }) => Math.max(most, on.length), 0);
    const isIndexed = this.#placements !== undefined && this.#on.size === 0;
    const peers = isIndexed
      ? this.peers()
      : this.#peersWith(Array.from(this.shards.values(), ({ on }) => on));
    const copysets = tiers
      .map((tier) => nodes.filter(({ id }) => this.tierOf(id) === tier))
      .flatMap((members) => (members.length === 0 ? [] : formCopysets(members, peers, size)));
    this.#copysets = copysets.map((copyset) => copyset.map(({ id }) => id).sort((a, b) => a - b));
    return this.#copysets;
  }

  /** Returns the node's copyset, which is empty if the node accepts no replicas. */
  copysetOf(node: NodeId): readonly NodeId[] {
    this.#copysetOf ??= new Map(
      this.copysets.flatMap((copyset) => copyset.map((id) => [id, copyset] as const)),
    );
    return this.#copysetOf.get(node) ?? [];
  }

  /** Counts the shard's replicas, other than the one on `except`, in the copyset of `node`. */
  replicasNear(shard: GroupId, node: NodeId, except: NodeId): number {
    const copyset = this.copysetOf(node);
    return this.on(shard).filter((other) => other !== except && copyset.includes(other)).length;
  }

  #account(node: NodeId, count: number, bytes: number): void {
    const total = this.#totals.get(node);
    if (total === undefined) {
      this.#totals.set(node, { count, bytes });
      return;
    }
    total.count += count;
    total.bytes += bytes;
  }

  costOf(shard: LayoutShard): number {
    return 1 + shard.bytes / this.#unit;
  }

  on(shard: GroupId): readonly NodeId[] {
    return this.#on.get(shard) ?? this.shards.get(shard)?.on ?? [];
  }

  /** Prepares `held` and `placements`, whose first call would otherwise visit all shards at once (R13). */
  *index(): Steps {
    if (this.#held !== undefined) return;
    this.#held = new Map([...this.nodes.keys(), ...this.#totals.keys()].map((id) => [id, new Set()]));
    this.#placements = new Map();
    yield* visitInSteps(this.shards.values(), (shard) => {
      const on = this.#on.get(shard.id) ?? shard.on;
      for (const holder of on) this.#held?.get(holder)?.add(shard.id);
      this.#shardsOn(on)?.add(shard);
    });
  }

  /** Returns the shards that have a replica on the node. */
  held(node: NodeId): ReadonlySet<GroupId> {
    complete(this.index());
    return this.#held?.get(node) ?? new Set();
  }

  /** Returns the smallest shard on the node. */
  smallestOn(node: NodeId): LayoutShard | undefined {
    if (!this.#smallest.has(node)) {
      let smallest: LayoutShard | undefined;
      for (const id of this.held(node)) {
        const shard = this.shards.get(id);
        if (shard !== undefined && shard.bytes <= (smallest?.bytes ?? shard.bytes)) smallest = shard;
      }
      this.#smallest.set(node, smallest);
    }
    return this.#smallest.get(node);
  }

  /** Groups the shards by their nodes. */
  placements(): Iterable<Placement> {
    complete(this.index());
    return this.#placements?.values() ?? [];
  }

  /** Undefined until `index` has been called. */
  #shardsOn(on: readonly NodeId[]): Set<LayoutShard> | undefined {
    if (this.#placements === undefined) return undefined;
    const key = on.join();
    const placement = this.#placements.getOrInsertComputed(key, () => ({ on, shards: new Set() }));
    return placement.shards;
  }

  load(node: NodeId): number {
    const { count = 0, bytes = 0 } = this.#totals.get(node) ?? {};
    return (count + bytes / this.#unit) / (this.nodes.get(node)?.weight ?? 1);
  }

  /** Returns the load that one replica of the shard adds to a node. */
  share(shard: LayoutShard, node: NodeId): number {
    return this.costOf(shard) / (this.nodes.get(node)?.weight ?? 1);
  }

  /**
   * Whether the node accepts replicas, has no replica of this shard, has space for one, and is on a host that
   * may hold one (R60).
   * @param from - the node whose replica the new one replaces, if any
   */
  fits(shard: LayoutShard, node: NodeId, from?: NodeId): boolean {
    const on = this.on(shard.id);
    if (this.nodes.get(node)?.acceptsReplicas !== true || on.includes(node)) return false;
    return (
      this.#hasSpace(shard, node) &&
      this.allowsHost(
        node,
        on.filter((other) => other !== from),
      )
    );
  }

  /**
   * Whether a move that is not needed for durability may be made: the target fits, is not nearly full, and
   * adds no zone or host conflict.
   */
  allowsMove(shard: LayoutShard, from: NodeId, to: NodeId): boolean {
    return (
      this.fits(shard, to, from) &&
      this.#staysBelow(fullness.nearlyFull, shard, from, to) &&
      this.conflictsAfter(shard.id, from, to) <= this.conflicts(this.on(shard.id))
    );
  }

  /** Whether a move to a node that fits removes a zone or host conflict, and fills no disk for that. */
  separates(shard: LayoutShard, from: NodeId, to: NodeId): boolean {
    return (
      this.conflictsAfter(shard.id, from, to) < this.conflicts(this.on(shard.id)) &&
      this.#staysBelow(fullness.full, shard, from, to)
    );
  }

  /** Whether the disk of `to` allows any move from `from` that is not needed for durability. */
  hasRoom(from: NodeId, to: NodeId): boolean {
    return this.#staysBelow(fullness.nearlyFull, { bytes: 0 }, from, to);
  }

  #staysBelow(level: number, shard: Sized, from: NodeId, to: NodeId): boolean {
    return (
      this.#fullnessWith(shard, to) < level ||
      isSameDisk(this.nodes.get(from)?.disk, this.nodes.get(to)?.disk)
    );
  }

  #fullnessWith(shard: Sized, node: NodeId): number {
    return fullnessOf(this.nodes.get(node)?.disk, this.#addedWith(shard, node));
  }

  #addedWith(shard: Sized, node: NodeId): number {
    return (this.#addedBytes.get(this.#diskOf(node)) ?? 0) + shard.bytes;
  }

  #diskOf(node: NodeId): Disk["id"] {
    return this.nodes.get(node)?.disk?.id ?? node;
  }

  /** Whether R60 allows a replica on `node` in a group whose other replicas are on `others`. */
  allowsHost(node: NodeId, others: readonly NodeId[]): boolean {
    if (
      !sharesHost(
        this.#located(node),
        others.map((other) => this.#located(other)),
      )
    )
      return true;
    // Groups grow by two replicas at a time, to an odd size.
    const size = (others.length + 1) | 1;
    const isStrict = this.#distinctHosts.get(size) ?? needsDistinctHosts([...this.nodes.values()], size);
    this.#distinctHosts.set(size, isStrict);
    return !isStrict;
  }

  #located(id: NodeId): Located {
    return this.nodes.get(id) ?? { id, labels: {} };
  }

  #hasSpace(shard: LayoutShard, node: NodeId): boolean {
    return (this.nodes.get(node)?.freeBytes ?? 0) > this.#addedWith(shard, node);
  }

  move({ shard: id, from, to }: Pick<ReplicaMove, "shard" | "from" | "to">): ReplicaMove {
    const shard = this.shards.get(id);
    const on = this.on(id);
    invariant(shard !== undefined && on.includes(from), "a planned move starts at a replica");
    invariant(!on.includes(to), "a node holds at most one replica of a shard");
    invariant(this.nodes.get(to)?.acceptsReplicas === true, "a planned move ends at a node that accepts it");
    this.#on.set(id, on.with(on.indexOf(from), to));
    this.#shardsOn(on)?.delete(shard);
    this.#shardsOn(this.on(id))?.add(shard);
    if (this.#shardsOn(on)?.size === 0 || this.#shardsOn(this.on(id))?.size === 1)
      for (const node of [...on, to]) this.#reach.delete(node);
    if (shard.bytes < (this.#smallest.get(to)?.bytes ?? Number.POSITIVE_INFINITY)) this.#smallest.delete(to);
    if (this.#smallest.get(from) === shard) this.#smallest.delete(from);
    this.cpu.move(id, from, to);
    this.#account(from, -1, -shard.bytes);
    this.#account(to, 1, shard.bytes);
    this.#held?.get(from)?.delete(id);
    this.#held?.get(to)?.add(id);
    if (this.#diskOf(to) !== this.#diskOf(from))
      this.#addedBytes.set(this.#diskOf(to), this.#addedWith(shard, to));
    return { shard: id, from, to, bytes: shard.bytes };
  }

  /** Counts an additional replica of the shard towards the node's load and disk. */
  reserve(shard: LayoutShard, node: NodeId): void {
    this.#account(node, 1, shard.bytes);
    this.#addedBytes.set(this.#diskOf(node), this.#addedWith(shard, node));
  }

  /** Scores how much these nodes share failure domains. 0 means not at all. */
  conflicts(on: readonly NodeId[]): number {
    return conflictsAmong(on.map((node) => this.#located(node)));
  }

  /** Returns the shard's conflict score after a move from `from` to `to`. */
  conflictsAfter(shard: GroupId, from: NodeId, to: NodeId): number {
    return this.conflicts(this.on(shard).map((node) => (node === from ? to : node)));
  }

  /**
   * Ranks a node for a replica that must be placed. The lowest rank has a disk that is not full, then the
   * fewest conflicts, then the shard's tier (R65), and then a disk that is not nearly full.
   * @param conflicts - the shard's score with a replica on that node
   */
  rankOf(shard: LayoutShard, node: NodeId, conflicts: number): number[] {
    const level = this.#fullnessWith(shard, node);
    return [Number(level >= fullness.full), conflicts, Number(!this.isInTier(shard, node)), level];
  }

  /**
   * Chooses the target for the replica on `from`: the node with the lowest `rankOf`, then with a partial
   * copy, then with the lowest load. A node in the copyset of the shard's other replicas wins if its load is
   * higher by less than half a replica.
   */
  bestFor(shard: LayoutShard, from: NodeId): NodeId | undefined {
    let best: (Target & { rank: number[]; load: number; isIdeal: boolean }) | undefined;
    const near = this.on(shard.id).flatMap((other) => (other === from ? [] : this.copysetOf(other)));
    for (const { node, conflicts } of this.targetsFor(shard.id, from)) {
      const load = this.load(node) + (near.includes(node) ? nearShares : 1) * this.share(shard, node);
      if (best?.isIdeal === true) {
        if (conflicts > best.conflicts) break;
        if (node !== shard.receiver && load >= best.load) continue;
      }
      if (!this.fits(shard, node, from)) continue;
      const rank = [...this.rankOf(shard, node, conflicts), Number(node !== shard.receiver), load];
      if (best !== undefined && compareRanks(rank, best.rank) >= 0) continue;
      // No later target can beat an ideal one by its disk or tier, so most of them need no rank.
      const isIdeal = this.rankOf(shard, node, 0).every((value) => value === 0);
      best = { node, conflicts, rank, load, isIdeal };
    }
    return best?.node;
  }

  /** The candidates for the replica on `from`, whether or not it fits, with the fewest conflicts first. */
  targetsFor(shard: GroupId, from: NodeId): readonly Target[] {
    const others = this.on(shard).filter((node) => node !== from);
    return this.#targets.beside(others.map((node) => this.#located(node)));
  }

  /** The nodes to which any replica on `from` could move without a further zone or host conflict. */
  reachOf(from: NodeId): ReadonlySet<NodeId> {
    const known = this.#reach.get(from);
    if (known !== undefined) return known;
    const reach = new Set<NodeId>();
    for (const { on, shards } of this.placements()) {
      const [shard] = on.includes(from) ? shards : [];
      if (shard === undefined) continue;
      const before = this.conflicts(on);
      for (const { node, conflicts } of this.targetsFor(shard.id, from))
        if (conflicts <= before) reach.add(node);
    }
    this.#reach.set(from, reach);
    return reach;
  }

  /** The `spread` of the loads of the nodes that accept replicas, in the worse tier. 0 is perfect balance. */
  imbalance(): number {
    const spreads = this.eachTier().map((tier) =>
      spread(
        [...tier.nodes.values()].filter((node) => node.acceptsReplicas).map((node) => tier.load(node.id)),
      ),
    );
    return Math.max(...spreads);
  }
}

/** Returns (max − min) / mean, or 0 if the mean is 0. */
export function spread(values: readonly number[]): number {
  const mean = values.reduce((sum, value) => sum + value, 0) / Math.max(1, values.length);
  return mean === 0 ? 0 : (Math.max(...values) - Math.min(...values)) / mean;
}
