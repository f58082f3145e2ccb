import type { NodeId } from "#proto";
import { formCopysets, Peers } from "./copysets.ts";
import { conflictsAmong, conflictsWith, countHosts, type Located, sharesHost } from "./failure-domains.ts";
import { leaderMoves } from "./leader-moves.ts";
import { lowest } from "./rank.ts";

export interface Site extends Located {
  /** The number of replicas that the node already holds. */
  readonly replicas: number;
  /** The node is not in the new shards' tier. It is used only if that lacks nodes, zones or hosts (R65). */
  readonly isOffTier?: boolean;
  /** Its disk is nearly full. It is used only if the rest of its tier lacks nodes, zones or hosts (R39). */
  readonly isNearlyFull?: boolean;
}

export interface SpreadOptions {
  /** The nodes of each existing shard. New shards use the same copysets. */
  readonly existing?: readonly (readonly NodeId[])[];
  /** Whether two replicas of a shard must not share a host (R60). */
  readonly distinctHosts?: boolean;
}

/**
 * Chooses `replicas` distinct nodes for each of `shards` new shards, and lists each shard's first leader
 * first. A shard goes to the copyset whose nodes hold the fewest replicas. There, a replica prefers a zone
 * and host that its shard does not use yet, and then the node with the fewest replicas. Without labels,
 * replica counts that start equal stay within one of each other. Leaders are as balanced as the replicas
 * allow.
 * @returns undefined if there are fewer sites, or required hosts, than replicas
 */
export function spreadShards(
  all: readonly Site[],
  shards: number,
  replicas: number,
  { existing = [], distinctHosts = false }: SpreadOptions = {},
): NodeId[][] | undefined {
  const canHold = (nodes: readonly Site[]): boolean =>
    (distinctHosts ? countHosts(nodes) : nodes.length) >= replicas;
  if (!canHold(all)) return undefined;
  const conflictsOn = (nodes: readonly Site[]): number =>
    conflictsAmong(pick(nodes, replicas, distinctHosts, () => []));
  const inTier = all.filter((site) => site.isOffTier !== true);
  const withRoom = inTier.filter((site) => site.isNearlyFull !== true);
  const sites =
    [withRoom, inTier].find((nodes) => canHold(nodes) && conflictsOn(nodes) <= conflictsOn(all)) ?? all;
  const spansTiers = inTier.length > 0 && inTier.length < sites.length;
  const size = existing.reduce((most, on) => Math.max(most, on.length), replicas);
  const formed = formCopysets(sites, new Peers(existing), size);
  const copysets = formed.every(canHold) && !spansTiers ? formed : [sites];
  const counts = new Map(sites.map((site) => [site.id, site.replicas]));
  const countOf = ({ id }: Site): number => counts.get(id) ?? 0;
  const offerOf = (copyset: readonly Site[], shard: number): Site[] =>
    pick(copyset, replicas, distinctHosts, (site) => [
      Number(site.isOffTier === true),
      Number(site.isNearlyFull === true),
      countOf(site),
      // Ties are broken in round-robin order.
      (copyset.indexOf(site) + copyset.length - (shard % copyset.length)) % copyset.length,
    ]);
  const offers = copysets.map((copyset) => ({ copyset, shards: 0, next: offerOf(copyset, 0) }));
  const chosen: NodeId[][] = [];
  while (chosen.length < shards) {
    const offer = lowest(offers, ({ next }) => next.map(countOf).sort((a, b) => b - a));
    if (offer === undefined) return undefined;
    for (const site of offer.next) counts.set(site.id, countOf(site) + 1);
    chosen.push(offer.next.map((site) => site.id));
    offer.shards += 1;
    offer.next = offerOf(offer.copyset, offer.shards);
  }
  return withEvenLeaders(sites, chosen);
}

/** Picks the sites of one shard: those with the fewest conflicts, and then those with the lowest rank. */
function pick(
  sites: readonly Site[],
  replicas: number,
  distinctHosts: boolean,
  rankOf: (site: Site) => readonly number[],
): Site[] {
  const taken: Site[] = [];
  while (taken.length < replicas) {
    const allowed = sites.filter(
      (site) => !taken.includes(site) && !(distinctHosts && sharesHost(site, taken)),
    );
    const best = lowest(allowed, (site) => [conflictsWith(site, taken), ...rankOf(site)]);
    if (best === undefined) break;
    taken.push(best);
  }
  return taken;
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
