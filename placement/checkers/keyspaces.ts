import { defaultSlots, evenBoundaries, type Partition } from "#proto";
import { type Checker, type Model, missingInitialReplicas, nameOf } from "../model/model.ts";
import { type Site, spreadShards } from "../planner/initial-placement.ts";
import type { Command } from "../state/commands.ts";
import { findKeyspace } from "../state/state.ts";

export const defaultKeyspace = "default";

/** Values of a key's first two bytes. */
const prefixes = 65_536;

/** Nodes that are started together join within this time; shards should begin on all of them. */
const joinTogetherMs = 500;
/** A node that has joined is waited for that long. */
const firstReportMs = 3_000;

function areNodesJoining(model: Model): boolean {
  return [...model.nodes.values()].some(({ row, reported }) => {
    const waitMs = reported === undefined ? firstReportMs : joinTogetherMs;
    return (model.ages.nodes.get(row.id) ?? 0) < waitMs;
  });
}

/** R31: the default keyspace is made when as many nodes are there as a shard has replicas. */
export const checkDefaultKeyspace: Checker = (model) => {
  const { cluster } = model.state;
  if (cluster === undefined || findKeyspace(model.state, defaultKeyspace) !== undefined) return [];
  if (areNodesJoining(model)) return [];
  const { partition, shards } = cluster.defaultKeyspace;
  const plan = planKeyspace(model, {
    keyspace: defaultKeyspace,
    partition,
    shards,
    slots: partition === "hash" ? defaultSlots(shards) : 0,
    replicas: model.settings.replicas,
  });
  return typeof plan === "string" ? [] : [plan];
};

/**
 * The command that makes a keyspace, its replicas on the usable nodes with the fewest.
 * @returns text that says why it cannot be made now
 */
export function planKeyspace(
  model: Model,
  spec: {
    readonly keyspace: string;
    readonly partition: Partition;
    readonly shards: number;
    readonly slots: number;
    readonly replicas: number;
    readonly ownReplicas?: true;
  },
): Command | string {
  const sites = usableSites(model, spec.replicas);
  const placements = spreadShards(sites, spec.shards, spec.replicas);
  if (placements === undefined) {
    return `keyspace ${spec.keyspace} needs ${spec.replicas} nodes, but only ${sites.length} are available`;
  }
  const { keyspace, partition, slots, replicas } = spec;
  // Nobody knows a range keyspace's keys before they come: even over their first two bytes, then splits.
  const bounds = evenBoundaries(partition === "hash" ? slots : prefixes, spec.shards);
  const names = sites.map((site) => nameOf(model, site.id)).join(", ");
  const reason = `keyspace ${keyspace}: ${spec.shards} shards with ${replicas} replicas each on ${names}`;
  const own = spec.ownReplicas === true ? ({ ownReplicas: true } as const) : {};
  const command = { keyspace, partition, slots, replicas, bounds, placements, reason, ...own };
  return { name: "keyspace.create", ...command };
}

/** Those with a sick disk only where the others are fewer than `replicas`. */
function usableSites(model: Model, replicas: number): Site[] {
  const counts = new Map<number, number>();
  for (const { descriptor } of model.shards.values()) {
    for (const { nodeId } of descriptor.replicas) counts.set(nodeId, (counts.get(nodeId) ?? 0) + 1);
  }
  const usable = [...model.nodes.values()].filter((node) => node.usable);
  const healthy = usable.filter((node) => node.reported?.ailment === undefined);
  return (healthy.length < replicas ? usable : healthy).map(({ row }) => ({
    id: row.id,
    labels: row.labels,
    replicas: counts.get(row.id) ?? 0,
  }));
}

/** A shard is born when every replica of its first membership that still belongs to it has been seen. */
export const recordCreatedShards: Checker = (model) => {
  const ids: number[] = [];
  for (const shard of model.shards.values()) {
    if (
      shard.creation !== undefined &&
      shard.leader !== undefined &&
      missingInitialReplicas(shard).length === 0
    ) {
      ids.push(shard.id);
    }
  }
  return ids.length === 0 ? [] : [{ name: "shards.born", ids }];
};
