/** Plans the transfers and moves that relieve overloaded nodes (ADR 116). @module */
import type { GroupId, NodeId } from "#proto";
import { coresOn, negligibleShare, type ShardCpu } from "./cpu-loads.ts";
import type { Layout, LayoutShard, ReplicaMove } from "./layout.ts";
import { lowest } from "./rank.ts";

/** A node that receives load must stay less busy than the source was, by this share of a capacity. */
const targetMargin = 0.1;
/** A plan is worth its pauses and copies only if it takes this share of a source's capacity off it. */
const reliefShareMin = 0.05;
/** A transfer copies nothing, so it is chosen if it gains this fraction of what the best move would. */
const transferGainShareMin = 0.5;
/** The least busy nodes and copysets that are tried for each shard. */
const targetsMax = 3;
/** The most shards in one plan. */
const shardsMax = 64;

/** What one shard does in a plan: its moves in order, and then its leader. */
export interface Relocation {
  readonly shard: GroupId;
  /** The overloaded node. */
  readonly source: NodeId;
  readonly moves: readonly ReplicaMove[];
  readonly leader: NodeId;
}

export interface Source {
  readonly node: NodeId;
  /** The busy share at which the node needs no further relief. */
  readonly aim: number;
  /** The shards that may leave it. */
  readonly shards: readonly GroupId[];
}

export interface Limits {
  /** Whether a node may receive load. */
  readonly isTarget: (node: NodeId) => boolean;
  /** Whether the replica on this node could take over the leadership now. */
  readonly canLead: (shard: GroupId, node: NodeId) => boolean;
  readonly mayMove: boolean;
}

type Option = Relocation & { readonly gain: number };

/**
 * Relieves the busiest source by one shard at a time, and applies the result to `layout`. Each step lowers
 * the sum of the squared busy shares, and leaves its targets clearly less busy than its source was, so no
 * later plan undoes it under the same load.
 * @returns nothing if no source would gain enough; `layout` may then have changed nevertheless
 */
export function planRelocations(layout: Layout, sources: readonly Source[], limits: Limits): Relocation[] {
  const { cpu } = layout;
  const before = new Map(sources.map(({ node }) => [node, cpu.busy(node)]));
  const planned = new Map<GroupId, Relocation>();
  const open = new Set(sources);
  while (planned.size < shardsMax) {
    const source = lowest([...open], ({ node }) => [-cpu.busy(node), node]);
    if (source === undefined) break;
    const shards = cpu.busy(source.node) > source.aim ? source.shards.filter((id) => !planned.has(id)) : [];
    const best = bestOption(new Search(layout, source.node, limits), shards);
    if (best === undefined) {
      open.delete(source);
      continue;
    }
    for (const move of best.moves) layout.move(move);
    cpu.transfer(best.shard, best.leader);
    planned.set(best.shard, best);
  }
  const isWorthwhile = [...before].some(([node, busy]) => busy - cpu.busy(node) >= reliefShareMin);
  return isWorthwhile ? [...planned.values()] : [];
}

/** The ways in which a part of a shard, with this fraction of its load, could relieve the source. */
export function relocationsOfPart(
  layout: Layout,
  source: NodeId,
  shard: GroupId,
  fraction: number,
  limits: Limits,
): Relocation[] {
  return new Search(layout, source, limits).optionsOf(shard, fraction);
}

function bestOption(search: Search, shards: readonly GroupId[]): Option | undefined {
  const options = shards.flatMap((shard) => search.optionsOf(shard));
  const rankOf = ({ gain, moves, shard }: Option): number[] => [-gain, moves.length, shard];
  const best = lowest(options, rankOf);
  const transfers = options.filter(({ moves }) => moves.length === 0);
  const transfer = lowest(transfers, rankOf);
  return transfer !== undefined && transfer.gain >= transferGainShareMin * (best?.gain ?? 0)
    ? transfer
    : best;
}

/** Finds the ways to take load off one node, in the present state of a layout. */
class Search {
  readonly #layout: Layout;
  readonly #source: NodeId;
  readonly #limits: Limits;
  /** The copysets that a whole shard may move to, each with its least busy node first. */
  readonly #homes: readonly (readonly NodeId[])[];

  constructor(layout: Layout, source: NodeId, limits: Limits) {
    this.#layout = layout;
    this.#source = source;
    this.#limits = limits;
    const meanOf = (nodes: readonly NodeId[]): number =>
      nodes.reduce((sum, node) => sum + layout.cpu.busy(node), 0) / nodes.length;
    this.#homes = (limits.mayMove ? layout.copysets : [])
      .filter((copyset) => !copyset.includes(source))
      .map((copyset) => this.#targetsAmong(copyset))
      .filter((nodes) => nodes.length > 0)
      .sort((a, b) => meanOf(a) - meanOf(b));
  }

  /** @param fraction - of the shard's load */
  optionsOf(id: GroupId, fraction = 1): Option[] {
    const { cpu, shards } = this.#layout;
    const shard = shards.get(id);
    const load = cpu.shard(id);
    const on = this.#layout.on(id);
    if (shard === undefined || load === undefined || !on.includes(this.#source)) return [];
    const ways = this.#limits.mayMove && shard.movable ? [[], ...this.#moves(shard)] : [[]];
    return ways.flatMap((moves: readonly ReplicaMove[]) => {
      const leaders = on.map((node) => moves.find(({ from }) => from === node)?.to ?? node);
      return leaders
        .filter((node) => node === load.leader || !on.includes(node) || this.#limits.canLead(id, node))
        .flatMap((leader): Option[] => {
          const gain = this.#gainOf(changesOf(load, moves, leader), fraction);
          return gain > 0 ? [{ shard: id, source: this.#source, moves, leader, gain }] : [];
        });
    });
  }

  /**
   * The moves that keep the shard in one copyset (ADR 26): of one replica within it, or of all to another.
   */
  #moves(shard: LayoutShard): ReplicaMove[][] {
    const layout = this.#layout;
    const from = this.#source;
    const on = layout.on(shard.id);
    const near = new Set(on.flatMap((node) => layout.copysetOf(node)));
    const singles = this.#targetsAmong([...near])
      .filter((to) => layout.allowsMove(shard, from, to) && mayReturn(shard, to))
      .slice(0, targetsMax)
      .map((to) => [{ shard: shard.id, from, to, bytes: shard.bytes }]);
    const wholes: ReplicaMove[][] = [];
    for (const home of this.#homes) {
      const moves = wholes.length < targetsMax ? this.#movesInto(shard, home) : undefined;
      if (moves !== undefined) wholes.push(moves);
    }
    return [...singles, ...wholes];
  }

  /** Undefined if a replica has no place in `home`. No step adds a zone or host conflict (R60). */
  #movesInto(shard: LayoutShard, home: readonly NodeId[]): ReplicaMove[] | undefined {
    const layout = this.#layout;
    const moves: ReplicaMove[] = [];
    let on = layout.on(shard.id);
    const leaving = on.filter((node) => !home.includes(node));
    // The leader leaves last, so that its successor is already in the new copyset.
    for (const from of leaving.sort((a, b) => Number(a === shard.leader) - Number(b === shard.leader))) {
      const others = on.filter((node) => node !== from);
      const conflictsMax = layout.conflicts(on);
      const to = home.find(
        (node) =>
          !others.includes(node) &&
          layout.allowsMove(shard, from, node) &&
          mayReturn(shard, node) &&
          layout.allowsHost(node, others) &&
          layout.conflicts([...others, node]) <= conflictsMax,
      );
      if (to === undefined) return undefined;
      on = [...others, to];
      moves.push({ shard: shard.id, from, to, bytes: shard.bytes });
    }
    return moves;
  }

  /** The possible targets among these nodes, least busy first. */
  #targetsAmong(nodes: readonly NodeId[]): NodeId[] {
    const { cpu } = this.#layout;
    return nodes.filter((node) => this.#isTarget(node)).sort((a, b) => cpu.busy(a) - cpu.busy(b) || a - b);
  }

  #isTarget(node: NodeId): boolean {
    return this.#limits.isTarget(node) && this.#layout.tierOf(node) === this.#layout.tierOf(this.#source);
  }

  /**
   * How much the changes lower the sum of the squared busy shares, by capacity; 0 if they are not allowed.
   */
  #gainOf(changes: ReadonlyMap<NodeId, number>, fraction: number): number {
    const { cpu } = this.#layout;
    const sourceBusy = cpu.busy(this.#source);
    const sourceAfter = cpu.busy(this.#source, fraction * (changes.get(this.#source) ?? 0));
    if (sourceBusy - sourceAfter < negligibleShare) return 0;
    let gain = 0;
    for (const [node, cores] of changes) {
      const before = cpu.busy(node);
      const after = cpu.busy(node, fraction * cores);
      const receives = after - before >= negligibleShare;
      if (receives && (!this.#isTarget(node) || after > sourceBusy - targetMargin)) return 0;
      gain += (before * before - after * after) * (cpu.node(node)?.capacityCores ?? 0);
    }
    return gain;
  }
}

/**
 * A shard may return once to a node that it has recently relieved, since the load may have shifted. If that
 * node was overloaded again, the forecast is wrong, and further returns would not end (R124).
 */
function mayReturn({ relieved = [] }: LayoutShard, to: NodeId): boolean {
  return relieved.filter((node) => node === to).length < 2;
}

/** The cores that each node gains by the moves, if `leader` leads afterwards. */
function changesOf(load: ShardCpu, moves: readonly ReplicaMove[], leader: NodeId): Map<NodeId, number> {
  const changes = new Map<NodeId, number>();
  const shift = (cores: number, from: NodeId, to: NodeId): void => {
    changes.set(from, (changes.get(from) ?? 0) - cores);
    changes.set(to, (changes.get(to) ?? 0) + cores);
  };
  for (const { from, to } of moves) shift(coresOn({ ...load, leaderCores: 0 }, from), from, to);
  shift(load.leaderCores, load.leader, leader);
  return changes;
}
