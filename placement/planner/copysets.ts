/**
 * Copysets: a partition of the nodes into small sets, each of which should hold all replicas of its shards. A
 * node then replicates with a few peers at any cluster size, so its packets stay full and its heartbeats few
 * (ADR 26).
 * @module
 */
import type { NodeId } from "#proto";
import { conflictsAmong, conflictsWith, type Located } from "./failure-domains.ts";
import { lowest } from "./rank.ts";

/** Counts the shards that each pair of nodes has in common. Two nodes with a common shard are peers. */
export class Peers {
  readonly #shared = new Map<NodeId, Map<NodeId, number>>();

  /** @param placements - the nodes of each shard */
  constructor(placements: Iterable<readonly NodeId[]>) {
    for (const on of placements) this.add(on, 1);
  }

  /** Counts this many further shards on these nodes. */
  add(on: readonly NodeId[], count: number): void {
    for (const node of on) {
      const row = this.#shared.getOrInsertComputed(node, () => new Map());
      for (const other of on) if (other !== node) row.set(other, (row.get(other) ?? 0) + count);
    }
  }

  /** Sums the shards that `node` has in common with each of `others`. */
  affinity(node: NodeId, others: readonly Located[]): number {
    const row = this.#shared.get(node);
    return others.reduce((sum, { id }) => sum + (row?.get(id) ?? 0), 0);
  }

  /** The most shards that `node` has in common with one of `among`. */
  strongest(node: NodeId, among: ReadonlyMap<NodeId, unknown>): number {
    let most = 0;
    for (const [other, count] of this.#shared.get(node) ?? [])
      if (among.has(other)) most = Math.max(most, count);
    return most;
  }

  /** The number of pairs of peers. Each pair exchanges packets and heartbeats. */
  get pairs(): number {
    return [...this.#shared.values()].reduce((sum, row) => sum + row.size, 0) / 2;
  }
}

/**
 * Partitions `nodes` into copysets of at least `size` nodes. Copysets are not stored: they follow from where
 * the shards are, so a layout that already forms copysets yields the same ones again. Every copyset can hold
 * a shard with as few shared zones and hosts as the whole cluster could. Nodes that are left over join a
 * copyset, which has fewer than twice `size` nodes unless the zones are very uneven.
 */
export function formCopysets<T extends Located>(nodes: readonly T[], peers: Peers, size: number): T[][] {
  if (size < 2 || nodes.length < 2 * size) return [[...nodes]];
  const free = new Map(nodes.map((node) => [node.id, node]));
  const conflictsMin = conflictsAmong(gather(free, new Peers([]), size));
  const copysets: T[][] = [];
  while (free.size >= size) {
    const known = gather(free, peers, size);
    const copyset = conflictsAmong(known) <= conflictsMin ? known : gather(free, new Peers([]), size);
    if (conflictsAmong(copyset) > conflictsMin) break;
    copysets.push(copyset);
    for (const { id } of copyset) free.delete(id);
  }
  for (const node of free.values()) {
    // Without a reason to part them, the leftovers stay together: one irregular copyset is easier to balance
    // than two.
    const home = lowest(copysets, (copyset) =>
      copyset.length < 2 * size - 1
        ? [0, -peers.affinity(node.id, copyset), conflictsWith(node, copyset), -copyset.length]
        : [1, copyset.length],
    );
    home?.push(node);
  }
  return copysets;
}

/**
 * Chooses `size` free nodes: those with the fewest conflicts, then those with the most common shards, and
 * then those from the zones and hosts with the most free nodes, which would otherwise be left over.
 */
function gather<T extends Located>(free: ReadonlyMap<NodeId, T>, peers: Peers, size: number): T[] {
  const nodes = [...free.values()];
  const zones = countBy(nodes, "zone");
  const hosts = countBy(nodes, "host");
  const strongest = new Map(nodes.map(({ id }) => [id, peers.strongest(id, free)]));
  const chosen: T[] = [];
  while (chosen.length < size) {
    const next = lowest(
      nodes.filter((node) => !chosen.includes(node)),
      (node) => [
        conflictsWith(node, chosen),
        chosen.length === 0 ? -(strongest.get(node.id) ?? 0) : -peers.affinity(node.id, chosen),
        // A node without common shards must not take a member away from a copyset that is still to be found.
        strongest.get(node.id) ?? 0,
        -(zones.get(node.labels["zone"]) ?? 1),
        -(hosts.get(node.labels["host"]) ?? 1),
      ],
    );
    if (next === undefined) break;
    chosen.push(next);
  }
  return chosen;
}

function countBy(nodes: readonly Located[], label: string): ReadonlyMap<string | undefined, number> {
  const counts = new Map<string, number>();
  for (const { labels } of nodes) {
    const value = labels[label];
    if (value !== undefined) counts.set(value, (counts.get(value) ?? 0) + 1);
  }
  return counts;
}
