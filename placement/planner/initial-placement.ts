import type { NodeId } from "#proto";
import { leaderMoves } from "./leader-moves.ts";

export interface Site {
  readonly id: NodeId;
  readonly labels: Readonly<Record<string, string>>;
  /** The number of replicas that the node already holds. */
  readonly replicas: number;
}

/** The labels that define failure domains, largest first. Sharing a zone is worse than sharing a host. */
const failureLabels = ["zone", "host"];

/**
 * Chooses `replicas` distinct nodes for each of `shards` new shards, and lists each shard's first leader first. A
 * replica prefers a zone and host that its shard does not use yet, and then the node with the fewest replicas.
 * Without labels, replica counts that start within one of each other stay so. Leaders are as balanced as the
 * replicas allow.
 * @returns undefined if there are fewer sites than replicas
 */
export function spreadShards(
  sites: readonly Site[],
  shards: number,
  replicas: number,
): NodeId[][] | undefined {
  if (sites.length < replicas) return undefined;
  const counts = new Map(sites.map((site) => [site.id, site.replicas]));
  const chosen: NodeId[][] = [];
  for (let shard = 0; shard < shards; shard++) {
    const taken: Site[] = [];
    for (let i = 0; i < replicas; i++) {
      const best = pick(sites, taken, counts, shard);
      if (best === undefined) return undefined;
      taken.push(best);
      counts.set(best.id, (counts.get(best.id) ?? 0) + 1);
    }
    chosen.push(taken.map((site) => site.id));
  }
  return withEvenLeaders(sites, chosen);
}

function pick(
  sites: readonly Site[],
  taken: readonly Site[],
  counts: ReadonlyMap<NodeId, number>,
  shard: number,
): Site | undefined {
  let best: { site: Site; rank: readonly number[] } | undefined;
  for (const [i, site] of sites.entries()) {
    if (taken.includes(site)) continue;
    const together = failureLabels.map((label) => taken.filter((other) => shares(site, other, label)).length);
    // The last element breaks ties in round-robin order.
    const rank = [
      ...together,
      counts.get(site.id) ?? 0,
      (i + sites.length - (shard % sites.length)) % sites.length,
    ];
    if (best === undefined || isLess(rank, best.rank)) best = { site, rank };
  }
  return best?.site;
}

function shares(a: Site, b: Site, label: string): boolean {
  const value = a.labels[label];
  return value !== undefined && value === b.labels[label];
}

function isLess(a: readonly number[], b: readonly number[]): boolean {
  for (const [i, value] of a.entries()) {
    const other = b[i] ?? 0;
    if (value !== other) return value < other;
  }
  return false;
}

/** Reassigns the first leaders among each shard's nodes to balance the leader counts. */
function withEvenLeaders(sites: readonly Site[], chosen: readonly NodeId[][]): NodeId[][] {
  const leaderships = chosen.map((nodes, group) => ({
    group,
    leader: nodes[0] ?? 0,
    candidates: nodes.slice(1),
  }));
  const moves = leaderMoves(
    sites.map((site) => site.id),
    leaderships,
    Number.POSITIVE_INFINITY,
  );
  const leaders = new Map(moves.map((move) => [move.group, move.to]));
  return chosen.map((nodes, group) => {
    const leader = leaders.get(group) ?? nodes[0];
    return leader === undefined ? [] : [leader, ...nodes.filter((node) => node !== leader)];
  });
}
