import type { GroupId, NodeId } from "#proto";
import { invariant } from "#runtime";
import { complete, type Steps, visitInSteps } from "../model/steps.ts";

/** A group's leader and its possible successors. */
export interface Leadership {
  readonly group: GroupId;
  readonly leader: NodeId;
  /** The nodes of the other voters that are caught up and can lead. */
  readonly candidates: readonly NodeId[];
  /** An entry without candidates may stand for this many groups. Absent means 1. */
  readonly count?: number;
}

export interface LeaderMove {
  readonly group: GroupId;
  readonly from: NodeId;
  readonly to: NodeId;
  /** The last node of the chain, which gains a leader. */
  readonly gainer: NodeId;
  /** The leader counts of the first and last node of the chain, at planning time. */
  readonly most: number;
  readonly fewest: number;
}

/**
 * Plans transfers that balance the leader counts of `nodes`. Each round moves one leader from a node to a
 * node with at least two fewer, directly or along a chain (A to B, and one of B's to C). The algorithm
 * therefore terminates, and a second plan is empty.
 * @param limit - the maximum number of transfers; a chain is never cut short
 */
export function leaderMoves(
  nodes: readonly NodeId[],
  leaderships: readonly Leadership[],
  limit: number,
): LeaderMove[] {
  return complete(leaderMovesInSteps(nodes, leaderships, limit));
}

export function* leaderMovesInSteps(
  nodes: readonly NodeId[],
  leaderships: readonly Leadership[],
  limit: number,
): Steps<LeaderMove[]> {
  const counts = new Map(nodes.map((node) => [node, 0]));
  const led = new Map<NodeId, Map<GroupId, Leadership>>(nodes.map((node) => [node, new Map()]));
  yield* visitInSteps(leaderships, (leadership) => {
    if (!counts.has(leadership.leader)) return;
    counts.set(leadership.leader, (counts.get(leadership.leader) ?? 0) + (leadership.count ?? 1));
    if (leadership.candidates.length > 0) led.get(leadership.leader)?.set(leadership.group, leadership);
  });
  const moves = new Map<GroupId, LeaderMove>();
  for (;;) {
    yield;
    const chain = findChain(counts, led);
    if (chain === undefined || moves.size + chain.length > limit) return [...moves.values()];
    const most = counts.get(chain[0]?.from ?? 0) ?? 0;
    const gainer = chain.at(-1)?.to ?? 0;
    const fewest = counts.get(gainer) ?? 0;
    invariant(most - fewest >= 2, "each chain evens out the leader counts, so that planning ends");
    for (const { leadership, from, to } of chain) {
      counts.set(from, (counts.get(from) ?? 0) - 1);
      counts.set(to, (counts.get(to) ?? 0) + 1);
      led.get(from)?.delete(leadership.group);
      const candidates = [...leadership.candidates.filter((node) => node !== to), from];
      led.get(to)?.set(leadership.group, { group: leadership.group, leader: to, candidates });
      const earlier = moves.get(leadership.group);
      const origin = earlier?.from ?? from;
      if (origin === to) moves.delete(leadership.group);
      else moves.set(leadership.group, { group: leadership.group, from: origin, to, gainer, most, fewest });
    }
  }
}

interface Link {
  readonly leadership: Leadership;
  readonly from: NodeId;
  readonly to: NodeId;
}

/**
 * Finds by breadth-first search the shortest chain from the node with the most leaders to a node with at
 * least two fewer. Among equally near nodes, it picks the one with the fewest leaders.
 */
function findChain(
  counts: ReadonlyMap<NodeId, number>,
  led: ReadonlyMap<NodeId, ReadonlyMap<GroupId, Leadership>>,
): Link[] | undefined {
  const byLeaders = [...counts].sort((a, b) => b[1] - a[1] || a[0] - b[0]);
  const fewest = byLeaders.at(-1)?.[1] ?? 0;
  // The nodes of a failed search lead to no target of a later one, whose start has no more leaders.
  const reached = new Map<NodeId, Link | undefined>();
  for (const [start, most] of byLeaders) {
    if (most - fewest < 2) return undefined;
    if (reached.has(start)) continue;
    reached.set(start, undefined);
    for (let level = [start]; level.length > 0; level = nextLevel(level, reached, counts, led)) {
      const [best] = [...level].sort((a, b) => (counts.get(a) ?? 0) - (counts.get(b) ?? 0) || a - b);
      if (best !== undefined && most - (counts.get(best) ?? 0) >= 2) return linksTo(best, reached);
    }
  }
  return undefined;
}

/** Returns the nodes that are one transfer further, and records in `reached` the transfer to each. */
function nextLevel(
  level: readonly NodeId[],
  reached: Map<NodeId, Link | undefined>,
  counts: ReadonlyMap<NodeId, number>,
  led: ReadonlyMap<NodeId, ReadonlyMap<GroupId, Leadership>>,
): NodeId[] {
  const next: NodeId[] = [];
  for (const from of level) {
    for (const leadership of led.get(from)?.values() ?? []) {
      for (const to of leadership.candidates) {
        if (!counts.has(to) || reached.has(to)) continue;
        reached.set(to, { leadership, from, to });
        next.push(to);
      }
    }
  }
  return next;
}

function linksTo(node: NodeId, reached: ReadonlyMap<NodeId, Link | undefined>): Link[] {
  const links: Link[] = [];
  for (let link = reached.get(node); link !== undefined; link = reached.get(link.from)) links.unshift(link);
  return links;
}
