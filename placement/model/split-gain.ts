/** Whether a split by load can add capacity. Splits and merges both decide by these facts (R145). @module */
import type { NodeId } from "#proto";
import { tierOfNode } from "../state/tiers.ts";
import { requestsPerSecond } from "./load.ts";
import { type GroupModel, isStaying, type Load, type Model } from "./model.ts";

/**
 * The leader's reads must be this share of its work on a shard for a split among the shard's own nodes. Every
 * replica applies every write, and smaller batches add more cost than further leaders save (ADR 142).
 */
export const splitReadShareMin: number = 2 / 3;

/** The share of a leader's work on a shard that goes to reads which another leader could serve. */
export function leaderReadShare(load: Load | undefined): number {
  if (load?.cpu === undefined || load.readsPerSecond === 0 || load.cpu.leaderCores === 0) return 0;
  const { leaderCores, applyCores } = load.cpu;
  // A report does not say which part of `leaderCores` the reads have taken.
  const readCores = (leaderCores * load.readsPerSecond) / requestsPerSecond(load);
  return readCores / (leaderCores + applyCores);
}

/** The nodes of the shard's tier that hold none of its replicas. A suspect or drained one counts. */
export function otherNodes({ nodes, state }: Model, { descriptor: { replicas } }: GroupModel): NodeId[] {
  const holders = new Set(replicas.map(({ nodeId }) => nodeId));
  const tiers = new Set(holders.values().map((node) => tierOfNode(state, node)));
  return [...nodes.values()]
    .filter(({ row, liveness }) => isStaying(row.membership) && liveness !== "down")
    .map(({ row }) => row.id)
    .filter((node) => !holders.has(node) && tiers.has(tierOfNode(state, node)));
}
