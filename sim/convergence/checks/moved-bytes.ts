import type { GroupId, NodeId } from "#proto";
import { Violation } from "../../checker/violation.ts";
import type { ModelledCluster } from "../model/cluster.ts";
import { FlowNetwork } from "./min-cost-flow.ts";
import { sharing, zoneCost } from "./truth.ts";

const factorMax = 1.25;

interface Placed {
  readonly id: GroupId;
  readonly on: readonly NodeId[];
  readonly bytes: number;
}

/** Bounds all bytes that are copied between two states of rest, including abandoned and repeated copies. */
export class MovedBytesCheck {
  readonly #cluster: ModelledCluster;
  #before: readonly Placed[] = [];
  #copiedBytes = 0;

  constructor(cluster: ModelledCluster) {
    this.#cluster = cluster;
    cluster.listeners.push((change) => {
      if (change.kind === "copied") this.#copiedBytes += change.bytes;
    });
  }

  begin(): void {
    this.#before = this.#cluster.shards.map(({ id, on, bytes }) => ({ id, on, bytes }));
    this.#copiedBytes = 0;
  }

  /** @throws Violation */
  check(): { readonly copiedMib: number; readonly neededMib: number } {
    const needed = neededBytes(this.#cluster, this.#before, this.#cluster.shards);
    // The minimum divides replicas at will, which no plan can.
    const roundingBytes = this.#before.reduce((most, { bytes }) => Math.max(most, bytes), 0);
    const copiedMib = Math.round(this.#copiedBytes / 2 ** 20);
    const neededMib = Math.round(needed / 2 ** 20);
    if (this.#copiedBytes <= factorMax * needed + roundingBytes) return { copiedMib, neededMib };
    throw new Violation("few bytes move", `${copiedMib} MiB were copied, and ${neededMib} MiB had to be`);
  }
}

/**
 * The bytes that must be copied to give each node the amount that it has in `after`. A byte that a node gains
 * is copied once if a node that loses bytes can send it directly, and once more for each node that must pass
 * bytes on because zones, hosts or existing replicas forbid that.
 */
export function neededBytes(
  cluster: ModelledCluster,
  before: readonly Placed[],
  after: readonly Placed[],
): number {
  const gains = new Map<NodeId, number>();
  const gainOf = (node: NodeId): number => gains.get(node) ?? 0;
  for (const { on, bytes } of after) for (const node of on) gains.set(node, gainOf(node) + bytes);
  for (const { on, bytes } of before) for (const node of on) gains.set(node, gainOf(node) - bytes);
  const network = new FlowNetwork();
  for (const [node, gain] of gains) {
    if (gain > 0) network.add(`n${node}`, "gained", gain);
    else network.add("lost", `n${node}`, -gain);
  }
  const nodesAfter = new Map(after.map(({ id, on }) => [id, on]));
  const targets = new Map<string, NodeId[]>();
  for (const shard of before) {
    const on = nodesAfter.get(shard.id) ?? [];
    const arrivals = on.filter((node) => !shard.on.includes(node));
    for (const from of shard.on) {
      const replicas = `replicas of ${shard.on.toSorted()} on ${from}`;
      const allowed = targets.get(replicas) ?? allowedTargets(cluster, shard, from);
      targets.set(replicas, allowed);
      // A move that was made was possible, even against the zones.
      const wasForced = !on.includes(from) && !arrivals.some((to) => allowed.includes(to));
      network.add(`n${from}`, replicas, shard.bytes, 1);
      for (const to of wasForced ? [...allowed, ...arrivals] : allowed)
        network.add(replicas, `n${to}`, shard.bytes);
    }
  }
  const gainedBytes = [...gains.values()].reduce((sum, gain) => sum + Math.max(0, gain), 0);
  const { flow, cost } = network.send("lost", "gained");
  // The remaining bytes can move only after another move has changed a shard's nodes.
  return cost + 2 * (gainedBytes - flow);
}

/** A move may add a shared zone only if every other move of that replica would. */
function allowedTargets(cluster: ModelledCluster, shard: Placed, from: NodeId): NodeId[] {
  const fitting = [...cluster.nodes.keys()].filter(
    (node) => !shard.on.includes(node) && sharing(cluster, shard, "host", node, from) === 0,
  );
  const keepingZones = fitting.filter((node) => zoneCost(cluster, shard, from, node) <= 0);
  return keepingZones.length > 0 ? keepingZones : fitting;
}
