import type { GroupId, NodeId } from "#proto";
import { canSplitForLoad, type LoadSplit } from "../checkers/splits.ts";
import { selectPlanned } from "../model/cohorts.ts";
import { Eligibility } from "../model/eligibility.ts";
import { coresOf, loadOf } from "../model/load.ts";
import { recentSplitChildren } from "../model/load-moves.ts";
import {
  type GroupModel,
  isCaughtUp,
  isIdle,
  isSendingSnapshot,
  type Model,
  nameOf,
} from "../model/model.ts";
import { cpuOf, meanBusyShare, splitShareMin } from "../model/overloads.ts";
import { leaderReadShare, splitReadShareMin } from "../model/split-gain.ts";
import { buildLayout } from "../planner/build-layout.ts";
import { type CpuLoads, coresOn, cpuLoadsOf, negligibleShare } from "../planner/cpu-loads.ts";
import type { Layout } from "../planner/layout.ts";
import {
  type Limits,
  planRelocations,
  type Relocation,
  relocationsOfPart,
  type Source,
} from "../planner/relocations.ts";
import { tierOfNode } from "../state/tiers.ts";
import { moveStep, type PlannedStep, transferStep } from "./plan-cache.ts";

/** A source is relieved down to this multiple of its tier's busy share, … */
const aimFactor = 1.05;
/** … but not below this share, so that a large idle cluster does not spread one node's load over all. */
const aimShareMin = 0.5;
/** The busiest sources of one plan, and the busiest shards of each (R13). */
const sourcesMax = 8;
const shardsPerSourceMax = 64;
/** A split is made only if a part with this fraction of the load could then move. */
const smallestPart = 1 / 4;

/** What could take load off some overloaded nodes, in one model. */
export class Relief {
  readonly eligibility: Eligibility;
  /** Busiest first, and so are the shards of each. */
  readonly sources: readonly Source[];
  readonly #model: Model;
  readonly #cpu: CpuLoads;
  readonly #targets: ReadonlySet<NodeId>;
  /** False if all nodes share saturated cores. No layout is built then. */
  readonly #hasRoomElsewhere: boolean;
  #layout: Layout | undefined;

  constructor(model: Model, overloaded: readonly NodeId[]) {
    const cpu = cpuLoadsOf(model);
    this.#model = model;
    this.#cpu = cpu;
    this.eligibility = new Eligibility(model);
    this.#targets = this.eligibility.targetsFor("load");
    this.#hasRoomElsewhere = [...model.nodes.keys()].some((node) => cpu.node(node)?.isContended !== true);
    const unknown = recentSplitChildren(model);
    // A node whose reported load is outdated is neither a source nor a target.
    this.sources = overloaded
      .filter((node) => !this.eligibility.changingNodes.has(node))
      .sort((a, b) => cpu.busy(b) - cpu.busy(a) || a - b)
      .slice(0, sourcesMax)
      .map((node) => ({
        node,
        aim: Math.max(aimShareMin, aimFactor * meanBusyShare(model, tierOfNode(model.state, node))),
        shards: busiestShards(model, cpu, node).filter((id) => !unknown.has(id) && this.#isFree(id)),
      }));
  }

  #isFree(id: GroupId): boolean {
    const shard = this.#model.shards.get(id);
    return shard !== undefined && isIdle(shard) && !isSendingSnapshot(shard);
  }

  /**
   * Plans transfers and moves.
   * @param options.layout - the result of earlier steps. It receives these too.
   */
  steps(options: { mayMove: boolean; sources?: readonly Source[]; layout?: Layout }): PlannedStep[] {
    const { mayMove, sources = this.sources } = options;
    if (sources.every(({ shards }) => shards.length === 0) || !this.#hasRoomElsewhere) return [];
    const limits = this.#limits(mayMove);
    const relocations = planRelocations((options.layout ?? this.#measured()).copy(), sources, limits);
    for (const { shard, moves, leader } of relocations) {
      for (const move of moves) options.layout?.move(move);
      options.layout?.cpu.transfer(shard, leader);
    }
    return relocations.flatMap((relocation) => this.#stepsOf(relocation));
  }

  /**
   * What balancing does for an overloaded node. It is `postponed` while its load is changing or other nodes
   * are busier.
   */
  outlookOf(node: NodeId): "postponed" | "relocation" | "split" | "blocked" {
    if (!this.#hasRoomElsewhere) return "blocked";
    const source = this.sources.find((one) => one.node === node);
    if (source === undefined) return "postponed";
    if (this.#canRelocate(source)) return "relocation";
    return this.#splitFor(source) === undefined ? "blocked" : "split";
  }

  /** The split for a source that no transfer or move of a whole shard can relieve. */
  neededSplit(source: Source): LoadSplit | undefined {
    const split = this.#hasRoomElsewhere ? this.#splitFor(source) : undefined;
    return split === undefined || this.#canRelocate(source) ? undefined : split;
  }

  #canRelocate(source: Source): boolean {
    return this.steps({ mayMove: true, sources: [source] }).length > 0;
  }

  #splitFor({ node, shards }: Source): LoadSplit | undefined {
    const model = this.#model;
    const capacityCores = this.#cpu.node(node)?.capacityCores ?? 1;
    for (const id of shards) {
      const shard = model.shards.get(id);
      const load = this.#cpu.shard(id);
      if (shard === undefined || load === undefined) continue;
      if (coresOn(load, node) < splitShareMin * capacityCores) return undefined;
      if (!canSplitForLoad(model, shard)) continue;
      if (!this.#addsCapacity(node, shard)) continue;
      const reason = `${busyText(model, node)}, of which shard ${id} takes ${coresText(coresOn(load, node))}`;
      const nodeCores = capacityCores * meanBusyShare(model, tierOfNode(model.state, node));
      return { shard, nodeShares: coresOf(model, shard) / nodeCores, reason };
    }
    return undefined;
  }

  /** Whether a part could relieve the node by moving to other nodes, or by taking reads elsewhere (R145). */
  #addsCapacity(node: NodeId, shard: GroupModel): boolean {
    const ways = relocationsOfPart(this.#measured(), node, shard.id, smallestPart, this.#limits(true));
    if (leaderReadShare(loadOf(this.#model, shard)) >= splitReadShareMin) return ways.length > 0;
    return ways.some(({ moves }) => moves.length > 0);
  }

  /** The layout with the sources' shards. Nothing changes it. */
  #measured(): Layout {
    const shards = this.sources.flatMap((source) => source.shards.map((shard) => ({ shard })));
    this.#layout ??= buildLayout(this.#model, {
      background: true,
      pinMismatched: true,
      select: (model) => selectPlanned(model, shards),
    });
    return this.#layout;
  }

  #limits(mayMove: boolean): Limits {
    const canLead = (id: GroupId, node: NodeId): boolean => {
      const shard = this.#model.shards.get(id);
      const replica = shard?.descriptor.replicas.find(({ nodeId }) => nodeId === node);
      if (shard === undefined || replica === undefined) return false;
      return this.#targets.has(node) && isCaughtUp(shard, replica.replicaId);
    };
    return { mayMove, canLead, isTarget: (node) => this.#targets.has(node) };
  }

  #stepsOf({ shard, source, moves, leader }: Relocation): PlannedStep[] {
    const model = this.#model;
    const group = model.shards.get(shard);
    const from = group?.leader?.nodeId;
    if (group === undefined || from === undefined) return [];
    const why = `${busyText(model, source)}, and shard ${shard} takes ${coresText(coresOf(model, group))} on its nodes`;
    const path = (step: { from: NodeId; to: NodeId }): string =>
      `from ${nameOf(model, step.from)} to ${nameOf(model, step.to)}`;
    const steps = moves.map((move) => moveStep(model, move, `${why}: move a replica ${path(move)}`));
    if (leader === from) return steps;
    const transfer = { shard, from, to: leader };
    return [...steps, transferStep(model, transfer, `${why}: transfer its leader ${path(transfer)}`)];
  }
}

/** The shards with the most load on a node, in that order. */
export function busiestShards(model: Model, cpu: CpuLoads, node: NodeId): GroupId[] {
  const coresMin = negligibleShare * (cpu.node(node)?.capacityCores ?? 1);
  const loaded: { id: GroupId; cores: number }[] = [];
  for (const id of model.nodes.get(node)?.reported?.replicas.keys() ?? []) {
    const shard = model.shards.get(id);
    const load = shard !== undefined && coresOf(model, shard) >= coresMin ? cpu.shard(id) : undefined;
    if (load !== undefined && coresOn(load, node) >= coresMin)
      loaded.push({ id, cores: coresOn(load, node) });
  }
  loaded.sort((a, b) => b.cores - a.cores || a.id - b.id);
  return loaded.slice(0, shardsPerSourceMax).map(({ id }) => id);
}

/** For example, "n1 uses 21 % of a core under a quota of 22 %". */
export function busyText(model: Model, node: NodeId): string {
  const { cores = 0, capacityCores = 1 } = cpuOf(model.nodes.get(node)) ?? {};
  const limit = capacityCores < 1 ? ` under a quota of ${Math.round(100 * capacityCores)} %` : "";
  return `${nameOf(model, node)} uses ${coresText(cores)}${limit}`;
}

export function coresText(cores: number): string {
  return `${Math.round(100 * cores)} % of a core`;
}
