import type { GroupId, NodeCpu, NodeId } from "#proto";
import { loadOf, loadsByNode, requestsPerSecond } from "../model/load.ts";
import { unmeasuredParts, unreportedMoves } from "../model/load-moves.ts";
import type { Model } from "../model/model.ts";
import { cpuOf } from "../model/overloads.ts";

/** Balancing by count and size may fill a node up to this busy share, which leaves it unsaturated. */
export const safeShare = 0.7;
/** Beyond that, its target must stay less busy than its source was, by this share of a capacity. */
const safeMargin = 0.05;
/** Less load than this share of a node's capacity counts as none. */
export const negligibleShare = 0.0005;

/** Where the CPU time of a shard is spent, in cores. */
export interface ShardCpu {
  readonly leader: NodeId;
  readonly leaderCores: number;
  /** On each replica. */
  readonly applyCores: number;
  readonly readCores: ReadonlyMap<NodeId, number>;
  /** All reads, including those that routers forward to the leader. */
  readonly allReadCores: number;
}

/** The CPU time of a shard's replica on a node, with that of the leadership if it leads. */
export function coresOn({ leader, leaderCores, applyCores, readCores }: ShardCpu, node: NodeId): number {
  return applyCores + (readCores.get(node) ?? 0) + (node === leader ? leaderCores : 0);
}

/**
 * What the target of a move may gain beyond the source's load. A router serves reads from its own replica, so
 * a node at which most clients arrive takes nearly all reads of a shard that it receives.
 */
function attractedCores(shard: ShardCpu, from: NodeId): number {
  return Math.max(0, shard.applyCores + shard.allReadCores - coresOn(shard, from));
}

/** A mutable copy of the nodes' CPU loads, on which planners simulate moves and transfers. */
export class CpuLoads {
  readonly #nodes: Map<NodeId, NodeCpu>;
  readonly #measured: (shard: GroupId) => ShardCpu | undefined;
  readonly #unmeasured: ReadonlySet<GroupId>;
  /** The shards that have been looked up or changed. */
  #shards = new Map<GroupId, ShardCpu | undefined>();
  /** What each node may gain beyond its forecast, by recent and by simulated moves. */
  #reserved = new Map<NodeId, number>();

  /** Without arguments, no node has reported its CPU, and every move is allowed. */
  constructor(
    nodes: ReadonlyMap<NodeId, NodeCpu> = new Map(),
    measured: (shard: GroupId) => ShardCpu | undefined = () => undefined,
    unmeasured: ReadonlySet<GroupId> = new Set(),
  ) {
    this.#unmeasured = unmeasured;
    this.#nodes = new Map(nodes);
    this.#measured = measured;
  }

  copy(): CpuLoads {
    const copy = new CpuLoads(this.#nodes, this.#measured, this.#unmeasured);
    copy.#shards = new Map(this.#shards);
    copy.#reserved = new Map(this.#reserved);
    return copy;
  }

  node(id: NodeId): NodeCpu | undefined {
    return this.#nodes.get(id);
  }

  /** The busy share of a node with this many further cores of load; 0 if it is unknown. */
  busy(id: NodeId, addedCores = 0): number {
    const node = this.#nodes.get(id);
    return node === undefined ? 0 : (node.cores + addedCores) / node.capacityCores;
  }

  /** Undefined if the shard has no load. */
  shard(id: GroupId): ShardCpu | undefined {
    if (!this.#shards.has(id)) this.#shards.set(id, this.#measured(id));
    return this.#shards.get(id);
  }

  /** Whether balancing by count and size may move a replica, which it must not do into saturation (R124). */
  allowsMove(id: GroupId, from: NodeId, to: NodeId): boolean {
    if (this.#unmeasured.has(id)) return false;
    const shard = this.shard(id);
    if (shard === undefined) return true;
    const cores = coresOn(shard, from) + attractedCores(shard, from);
    return this.#allows(cores, from, to, this.#reserved.get(to));
  }

  /** Like `allowsMove`, for the leadership. */
  allowsTransfer(id: GroupId, to: NodeId): boolean {
    if (this.#unmeasured.has(id)) return false;
    const shard = this.shard(id);
    return shard === undefined || this.#allows(shard.leaderCores, shard.leader, to);
  }

  #allows(cores: number, from: NodeId, to: NodeId, reservedCores = 0): boolean {
    const target = this.#nodes.get(to);
    if (target === undefined || cores < negligibleShare * target.capacityCores) return true;
    // The busy shares of nodes that wait for the same cores say little about their work.
    if (target.isContended && this.#nodes.get(from)?.isContended) return true;
    return this.busy(to, cores + reservedCores) <= Math.max(safeShare, this.busy(from) - safeMargin);
  }

  /** Moves a replica's load. A leader's replica takes the leadership with it. */
  move(id: GroupId, from: NodeId, to: NodeId): void {
    const shard = this.shard(id);
    if (shard === undefined) return;
    this.#shift(coresOn(shard, from), from, to);
    this.reserve(to, attractedCores(shard, from));
    const readCores = new Map(
      [...shard.readCores].map(([node, cores]) => [node === from ? to : node, cores]),
    );
    this.#shards.set(id, { ...shard, readCores, leader: shard.leader === from ? to : shard.leader });
  }

  /** Withholds this much of a node's spare capacity from `allowsMove`. Transfers of leaders may use it. */
  reserve(id: NodeId, cores: number): void {
    this.#reserved.set(id, (this.#reserved.get(id) ?? 0) + cores);
  }

  transfer(id: GroupId, to: NodeId): void {
    const shard = this.shard(id);
    if (shard === undefined) return;
    this.#shift(shard.leaderCores, shard.leader, to);
    this.#shards.set(id, { ...shard, leader: to });
  }

  #shift(cores: number, from: NodeId, to: NodeId): void {
    this.#add(from, -cores);
    this.#add(to, cores);
  }

  #add(id: NodeId, cores: number): void {
    const node = this.#nodes.get(id);
    if (node !== undefined) this.#nodes.set(id, { ...node, cores: Math.max(0, node.cores + cores) });
  }
}

/** The loads as they were last reported. A shard is looked up only when a planner needs it. */
export function cpuLoadsOf(model: Model): CpuLoads {
  const nodes = new Map<NodeId, NodeCpu>();
  for (const [id, node] of model.nodes) {
    const cpu = cpuOf(node);
    if (cpu !== undefined) nodes.set(id, cpu);
  }
  const loads = new CpuLoads(nodes, (id) => measuredCpu(model, id), unmeasuredParts(model));
  for (const { shard, to } of unreportedMoves(model))
    loads.reserve(to, loads.shard(shard)?.allReadCores ?? 0);
  return loads;
}

function measuredCpu(model: Pick<Model, "nodes" | "shards">, id: GroupId): ShardCpu | undefined {
  const shard = model.shards.get(id);
  const load = shard && loadOf(model, shard);
  if (shard?.leader === undefined || load?.cpu === undefined) return undefined;
  const { cpu } = load;
  const { leaderCores, applyCores } = cpu;
  if (leaderCores + applyCores + cpu.readCores === 0) return undefined;
  const reads = [...loadsByNode(model, shard)].map(([node, own]) => [node, own.cpu?.readCores ?? 0] as const);
  // The forecast of a split gives a part only its share of what its nodes have reported.
  const scale = cpu.readCores / (reads.reduce((sum, [, cores]) => sum + cores, 0) || 1);
  const readCores = new Map(reads.map(([node, cores]) => [node, scale * cores]));
  const readShare = load.readsPerSecond / (requestsPerSecond(load) || 1);
  const allReadCores = cpu.readCores + readShare * leaderCores;
  return { leader: shard.leader.nodeId, leaderCores, applyCores, readCores, allReadCores };
}
