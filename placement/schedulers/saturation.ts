/** Why a node is saturated, and what an operator can do about it. @module */

import { type ApiType, type Indivisibility, indivisibilityTexts, type NodeId } from "#proto";
import { allowsOverloadSplits } from "../checkers/splits.ts";
import { whyNoBalancing } from "../model/balancing-hold.ts";
import { obstacleText } from "../model/eligibility.ts";
import { samplingReplica } from "../model/load.ts";
import { recentSplitChildren } from "../model/load-moves.ts";
import type { GroupModel, Model, NodeModel } from "../model/model.ts";
import { busyShareOf, cpuOf, excessesOf, headroomLimitShare, splitShareMin } from "../model/overloads.ts";
import { otherNodes } from "../model/split-gain.ts";
import { isOneSlot, isUnsplittable } from "../model/unsplittable.ts";
import { type CpuLoads, coresOn, cpuLoadsOf } from "../planner/cpu-loads.ts";
import { tierOfNode } from "../state/tiers.ts";
import { busiestShards, Relief } from "./relief.ts";

export type Saturation = ApiType<"Saturation">;

/** A process that has just started is busy compiling its code. */
const startMs = 20_000;
/** The event loop of a node that waits for its cores is idle between its turns, and so looks less busy. */
const contendedShareMin = 0.6;
/** The parts of a split need this long for a sample of their keys. */
const samplingMs = 10_000;

const oneKeyRemedy = "find the key with kvorum top, and cache it or divide it into several keys";
const remedies: Partial<Record<Indivisibility, readonly [Saturation["cause"], remedy: string]>> = {
  one_key: ["one_key", oneKeyRemedy],
  one_slot: ["one_key", oneKeyRemedy],
  moving_keys: ["ascending_keys", "use a hash keyspace, or start the keys with a varying part"],
  related_keys: ["related_keys", "give the keys that one transaction or list uses a common prefix"],
};

/** A list of nodes would otherwise repeat the work for each. */
const known = new WeakMap<Model, ReadonlyMap<NodeId, Saturation>>();

/** The saturated nodes. */
export function saturationsOf(model: Model): ReadonlyMap<NodeId, Saturation> {
  return known.getOrInsertComputed(model, diagnose);
}

function diagnose(model: Model): Map<NodeId, Saturation> {
  const saturated = [...model.nodes.values()].filter((node) => lacksHeadroom(model, node));
  if (saturated.length === 0) return new Map();
  const overloaded = excessesOf(model);
  const diagnosis = new Diagnosis(model, new Relief(model, [...overloaded.keys()]));
  return new Map(saturated.map(({ row }) => [row.id, diagnosis.of(row.id, overloaded.has(row.id))]));
}

function lacksHeadroom({ nowMs }: Model, node: NodeModel): boolean {
  const cpu = cpuOf(node);
  if (cpu === undefined || nowMs - (node.reported?.sinceMs ?? nowMs) < startMs) return false;
  return busyShareOf(cpu) >= (cpu.isContended ? contendedShareMin : headroomLimitShare);
}

class Diagnosis {
  readonly #model: Model;
  readonly #relief: Relief;
  readonly #cpu: CpuLoads;

  constructor(model: Model, relief: Relief) {
    this.#model = model;
    this.#relief = relief;
    this.#cpu = cpuLoadsOf(model);
  }

  of(node: NodeId, isOverloaded: boolean): Saturation {
    const model = this.#model;
    const isContended = this.#cpu.node(node)?.isContended === true;
    const outlook = isOverloaded ? this.#relief.outlookOf(node) : "blocked";
    if (outlook === "relocation" || outlook === "postponed") return this.#balancing();
    if (isContended) {
      const detail =
        "it shares saturated cores with other processes, so no move among them helps: add cores, or nodes on other machines";
      return { cause: "shared_cores", detail };
    }
    const large = this.#largeShards(node);
    const obstacle = large.map((shard) => this.#obstacleIn(shard)).find((one) => one !== undefined);
    if (obstacle !== undefined) return obstacle;
    if (!isOverloaded) return this.#noRoom(node, "no other node of its tier has much more room: add nodes");
    const parts = recentSplitChildren(model, samplingMs);
    if (large.some(({ id }) => parts.has(id)) || outlook === "split") return this.#balancing();
    return this.#otherCause(node, large);
  }

  #balancing(): Saturation {
    const stopped = whyNoBalancing(this.#model);
    if (stopped === undefined)
      return { cause: "balancing", detail: "placement moves load to other nodes, if it lasts" };
    const remedy = this.#model.settings.rebalance_enabled ? "wait" : "turn it on";
    const detail = `other nodes have room, but ${stopped}: ${remedy}, or run kvorum rebalance`;
    return { cause: "disabled", detail };
  }

  /** The shards that take a large part of the node's capacity, the largest first. */
  #largeShards(node: NodeId): GroupModel[] {
    const coresMin = splitShareMin * (this.#cpu.node(node)?.capacityCores ?? 1);
    return busiestShards(this.#model, this.#cpu, node)
      .filter((id) => this.#coresOf(id, node) >= coresMin)
      .flatMap((id) => this.#model.shards.get(id) ?? []);
  }

  #coresOf(shard: number, node: NodeId): number {
    const load = this.#cpu.shard(shard);
    return load === undefined ? 0 : coresOn(load, node);
  }

  #obstacleIn(shard: GroupModel): Saturation | undefined {
    const reason = isOneSlot(shard) ? "one_slot" : samplingReplica(this.#model, shard)?.indivisible;
    if (reason === undefined) return undefined;
    const [cause, remedy] = remedies[reason] ?? [];
    const detail = `shard ${shard.id} cannot be split, because ${indivisibilityTexts[reason]}: ${remedy}`;
    return cause && { cause, detail };
  }

  #otherCause(node: NodeId, [largest]: readonly GroupModel[]): Saturation {
    const model = this.#model;
    if (largest !== undefined && isUnsplittable(largest))
      return { cause: "related_keys", detail: `shard ${largest.id} is never split: use another keyspace` };
    if (largest !== undefined && !allowsOverloadSplits(model))
      return { cause: "disabled", detail: `split_qps keeps shard ${largest.id} from being split: lower it` };
    const shards = [...(model.nodes.get(node)?.reported?.replicas.keys() ?? [])];
    const movableCores = shards.reduce((sum, id) => sum + this.#coresOf(id, node), 0);
    if (2 * movableCores < (this.#cpu.node(node)?.cores ?? 0)) {
      const detail =
        "most of its work is not that of its replicas: if many clients use its address, give them the other nodes' too, or the option discovery";
      return { cause: "other_work", detail };
    }
    if (largest !== undefined && otherNodes(model, largest).length === 0) {
      const detail = `every node applies the writes of shard ${largest.id}, so a split would add no capacity: add nodes`;
      return this.#noRoom(node, detail);
    }
    const detail =
      "zones, hosts, disks or their own load keep the other nodes from taking its shards: add a node to each zone";
    return this.#noRoom(node, detail);
  }

  /** Names the nodes of its tier that are not saturated, and yet may not receive load. */
  #noRoom(node: NodeId, otherwise: string): Saturation {
    const model = this.#model;
    const peers = [...model.nodes.values()].filter(
      (peer) =>
        tierOfNode(model.state, peer.row.id) === tierOfNode(model.state, node) && !lacksHeadroom(model, peer),
    );
    const obstacles = this.#relief.eligibility.obstaclesTo("load", peers);
    if (obstacles.length === 0) return { cause: "no_room", detail: otherwise };
    return { cause: "no_room", detail: `no node can take its load, and ${obstacleText(obstacles)}` };
  }
}
