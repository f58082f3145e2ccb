import { defaultSlots, evenBoundaries, firstVacancy, type KeyspaceTier, type Partition } from "#proto";
import { plural } from "#runtime";
import { Eligibility, obstacleText, targetsFor } from "../model/eligibility.ts";
import {
  type Checker,
  isStaying,
  type Model,
  missingInitialReplicas,
  nameOf,
  unsteadyShards,
} from "../model/model.ts";
import { isNearlyFull } from "../planner/disks.ts";
import { countHosts, type Located, needsDistinctHosts } from "../planner/failure-domains.ts";
import { type Site, spreadShards } from "../planner/initial-placement.ts";
import type { Command } from "../state/commands.ts";
import { findKeyspace } from "../state/state.ts";
import { tierOfNode } from "../state/tiers.ts";

export const defaultKeyspace = "default";

/** The number of two-byte key prefixes. */
const prefixes = 65_536;

/**
 * The nodes that wait for a new cluster join it within this time of each other, because they retry far more
 * often. The first shards should be spread over all of them.
 */
const joinTogetherMs = 100;
/**
 * How long to wait for the first report of a node that has joined, and for placement to get its voters. The
 * first writes then do not depend on the first node's disk.
 */
const joinedMsMax = 3_000;

/** Whether the default keyspace waits for more nodes. No report or log entry marks the end of that wait. */
export function awaitsJoiningNodes(model: Model): boolean {
  if (findKeyspace(model.state, defaultKeyspace) !== undefined) return false;
  return [...model.nodes.values()].some(({ row, reported }) => {
    const isPending = reported === undefined || model.placement.operation !== undefined;
    const waitMs = isPending ? joinedMsMax : joinTogetherMs;
    return (model.ages.nodes.get(row.id) ?? 0) < waitMs;
  });
}

/** Creates the default keyspace after enough nodes have joined to hold all replicas of a shard (R31). */
export const checkDefaultKeyspace: Checker = (model) => {
  const { cluster } = model.state;
  if (cluster === undefined || findKeyspace(model.state, defaultKeyspace) !== undefined) return [];
  if (awaitsJoiningNodes(model)) return [];
  const { partition, shards } = cluster.defaultKeyspace;
  const plan = planKeyspace(model, {
    keyspace: defaultKeyspace,
    partition,
    shards,
    slots: partition === "hash" ? defaultSlots(shards) : 0,
    replicas: model.settings.replicas,
    historyMs: cluster.defaultHistoryMs ?? 0,
  });
  return typeof plan === "string" ? [] : [plan];
};

/**
 * Builds the command that creates a keyspace, with its replicas on the usable nodes that hold the fewest.
 * @returns the command, or the reason why the keyspace cannot be created now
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
    readonly tier?: KeyspaceTier;
    readonly historyMs?: number;
  },
): Command | string {
  // A new keyspace with the tier `auto` is about to be written, so it starts warm.
  const tier = spec.tier === "cold" ? "cold" : "warm";
  const sites = usableSites(model, spec.replicas).map((site) => ({
    ...site,
    isOffTier: tierOfNode(model.state, site.id) !== tier,
    isNearlyFull: isNearlyFull(model.nodes.get(site.id)),
  }));
  const distinctHosts = needsDistinctHosts([...model.state.nodes.values()], spec.replicas);
  const existing = [...model.shards.values()].map(({ descriptor }) =>
    descriptor.replicas.map((r) => r.nodeId),
  );
  // A cluster becomes ready with its default keyspace, and must then survive the loss of a node.
  const missing =
    spec.keyspace === defaultKeyspace ? 0 : countVacancies(model, sites, spec.replicas, distinctHosts);
  const holders = spreadShards(sites, spec.shards, spec.replicas - missing, { existing, distinctHosts });
  if (holders === undefined) {
    const unusable = new Eligibility(model).obstaclesTo("any");
    const cause = unusable.length === 0 ? "" : `, because ${obstacleText(unusable)}`;
    if (sites.length >= spec.replicas)
      return `keyspace ${spec.keyspace} needs ${plural(spec.replicas, "host")}, but the available nodes are on ${countHosts(sites)}${cause}`;
    return `keyspace ${spec.keyspace} needs ${plural(spec.replicas, "node")}, but only ${plural(sites.length, "is", "are")} available${cause}`;
  }
  const { keyspace, partition, slots, replicas, historyMs = 0 } = spec;
  // The keys of a range keyspace are not known yet, so the first two bytes are divided evenly. Splits adjust
  // this later.
  const bounds = evenBoundaries(partition === "hash" ? slots : prefixes, spec.shards);
  const vacancies = Array.from({ length: missing }, (_, i) => firstVacancy + i);
  const placements = holders.map((nodes) => [...nodes, ...vacancies]);
  const used = new Set(holders.flat());
  const names = sites
    .filter((site) => !(site.isOffTier || site.isNearlyFull) || used.has(site.id))
    .map((site) => nameOf(model, site.id))
    .join(", ");
  const later =
    missing === 0
      ? ""
      : `; ${missing} will follow, because ${obstacleText(new Eligibility(model).obstaclesTo("any"))}`;
  const reason = `keyspace ${keyspace}: ${plural(spec.shards, "shard")} with ${plural(replicas, "replica")}${spec.shards === 1 ? "" : " each"} on ${names}${later}`;
  const own = spec.ownReplicas === true ? ({ ownReplicas: true } as const) : {};
  const history = historyMs === 0 ? {} : { historyMs };
  const command = { keyspace, partition, slots, replicas, bounds, placements, reason, ...own, ...history };
  return { name: "keyspace.create", ...command, ...(spec.tier === undefined ? {} : { tier: spec.tier }) };
}

/**
 * Counts the replicas of a new shard that start as vacancies, because their nodes are down or drained (R31).
 * Repair fills a vacancy from a snapshot, so the shard may split in the meantime.
 * @returns 0 also if the sites hold no quorum, or if the cluster is too small even with all its nodes
 */
function countVacancies(
  { state }: Model,
  sites: readonly Site[],
  replicas: number,
  distinctHosts: boolean,
): number {
  const replicasOn = (nodes: readonly Located[]): number =>
    Math.min(replicas, distinctHosts ? countHosts(nodes) : nodes.length);
  const members = [...state.nodes.values()].filter(({ membership }) => isStaying(membership));
  const placed = replicasOn(sites);
  return placed * 2 > replicas && replicasOn(members) === replicas ? replicas - placed : 0;
}

/**
 * Returns the usable nodes. Nodes with an unhealthy disk are included only if the others are too few, or on
 * too few hosts.
 */
function usableSites(model: Model, replicas: number): Site[] {
  const counts = new Map<number, number>();
  for (const { descriptor } of model.shards.values()) {
    for (const { nodeId } of descriptor.replicas) counts.set(nodeId, (counts.get(nodeId) ?? 0) + 1);
  }
  const usable = [...model.nodes.values()].filter((node) => node.usable);
  const targets = targetsFor(model, "replica");
  const healthy = usable.filter(({ row }) => targets.has(row.id));
  const isEnough =
    countHosts(healthy.map(({ row }) => row)) >= Math.min(replicas, countHosts(usable.map(({ row }) => row)));
  return (isEnough && healthy.length >= replicas ? healthy : usable).map(({ row }) => ({
    id: row.id,
    labels: row.labels,
    replicas: counts.get(row.id) ?? 0,
  }));
}

/** Marks a shard as created once it has a leader and all its remaining initial replicas are reported. */
export const recordCreatedShards: Checker = (model) => {
  const ids: number[] = [];
  for (const shard of unsteadyShards(model)) {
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
