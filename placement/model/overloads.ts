/** Which nodes are overloaded, and for how long (R124). @module */
import { type NodeCpu, type NodeId, type Tier, tiers } from "#proto";
import { tierOfNode } from "../state/tiers.ts";
import type { Model, NodeModel } from "./model.ts";

/**
 * A node lacks headroom from this busy share on, averaged over ten seconds. The API calls that `saturation`.
 */
export const headroomLimitShare = 0.8;
/** A node without headroom is overloaded if it is this many times as busy as its tier. */
const overloadFactor = 1.15;
/** A shard with less than this share of an overloaded node's capacity is not split for that node. */
export const splitShareMin = 0.15;

type Nodes = Pick<Model, "nodes" | "state">;

/** Undefined unless the node is up and has reported its CPU. */
export function cpuOf(node: Pick<NodeModel, "liveness" | "reported"> | undefined): NodeCpu | undefined {
  const cpu = node?.liveness === "up" ? node.reported?.cpu : undefined;
  return cpu !== undefined && cpu.capacityCores > 0 ? cpu : undefined;
}

export function busyShareOf({ cores, capacityCores }: NodeCpu): number {
  return cores / capacityCores;
}

/** The busy share of all nodes of a tier that can take load. */
export function meanBusyShare({ nodes, state }: Nodes, tier: Tier): number {
  const sum = { cores: 0, capacityCores: 0 };
  for (const [id, node] of nodes) {
    const cpu = node.settled && tierOfNode(state, id) === tier ? cpuOf(node) : undefined;
    sum.cores += cpu?.cores ?? 0;
    sum.capacityCores += cpu?.capacityCores ?? 0;
  }
  return sum.capacityCores === 0 ? 0 : busyShareOf(sum);
}

/** The overloaded nodes, each with the share of its capacity by which it exceeds the limit. */
export function excessesOf(model: Nodes): Map<NodeId, number> {
  const excesses = new Map<NodeId, number>();
  const limits = new Map(tiers.map((tier) => [tier, overloadFactor * meanBusyShare(model, tier)]));
  for (const [id, node] of model.nodes) {
    const cpu = node.settled ? cpuOf(node) : undefined;
    if (cpu === undefined || busyShareOf(cpu) < headroomLimitShare) continue;
    const excess = busyShareOf(cpu) - (limits.get(tierOfNode(model.state, id)) ?? 0);
    if (excess > 0) excesses.set(id, excess);
  }
  return excesses;
}

/**
 * Sums each node's excess over time, during one placement term. Balancing waits for a fixed sum, so it acts
 * within seconds on a large overload, and on a small one only if that lasts.
 */
export class OverloadTracker {
  #last = new Map<NodeId, { readonly atMs: number; readonly excess: number; readonly sum: number }>();

  update(model: Nodes & Pick<Model, "nowMs">): ReadonlyMap<NodeId, number> {
    const before = this.#last;
    this.#last = new Map();
    const sums = new Map<NodeId, number>();
    for (const [node, excess] of excessesOf(model)) {
      const last = before.get(node);
      const added =
        last === undefined ? 0 : (Math.min(excess, last.excess) * (model.nowMs - last.atMs)) / 1000;
      const sum = (last?.sum ?? 0) + added;
      this.#last.set(node, { atMs: model.nowMs, excess, sum });
      sums.set(node, sum);
    }
    return sums;
  }
}
