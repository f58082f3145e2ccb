import { entryOf } from "../entry-of.ts";

export interface Edge<Node> {
  readonly from: Node;
  readonly to: Node;
  /** Why `from` must precede `to`. */
  readonly reason: string;
}

/** The search for a short cycle starts from this many nodes. */
const startsMax = 200;

/** A directed graph of "must precede" relations. A serial order exists only if it has no cycle. */
export class DependencyGraph<Node> {
  readonly #edges = new Map<Node, Edge<Node>[]>();

  add(from: Node, to: Node, reason: string): void {
    if (from !== to) entryOf(this.#edges, from, () => []).push({ from, to, reason });
  }

  /** Returns the edges of a short cycle, or undefined if there is none. */
  findCycle(): readonly Edge<Node>[] | undefined {
    let shortest: readonly Edge<Node>[] | undefined;
    let starts = 0;
    for (const start of this.#unsortable()) {
      const cycle = this.#cycleThrough(start);
      if (cycle !== undefined && cycle.length < (shortest?.length ?? Number.POSITIVE_INFINITY))
        shortest = cycle;
      starts += 1;
      if (shortest !== undefined && starts >= startsMax) break;
    }
    return shortest;
  }

  /** Returns the nodes that a topological sort cannot place: those on a cycle or after one. */
  #unsortable(): Iterable<Node> {
    const incoming = new Map<Node, number>();
    for (const edges of this.#edges.values())
      for (const { to } of edges) incoming.set(to, (incoming.get(to) ?? 0) + 1);
    const sorted = [...this.#edges.keys()].filter((node) => !incoming.has(node));
    for (const node of sorted) {
      for (const { to } of this.#edges.get(node) ?? []) {
        const left = (incoming.get(to) ?? 0) - 1;
        incoming.set(to, left);
        if (left > 0) continue;
        incoming.delete(to);
        sorted.push(to);
      }
    }
    return incoming.keys();
  }

  /** A breadth-first search, which finds the shortest cycle through `start`. */
  #cycleThrough(start: Node): readonly Edge<Node>[] | undefined {
    const reachedBy = new Map<Node, Edge<Node> | undefined>([[start, undefined]]);
    for (const node of reachedBy.keys()) {
      for (const edge of this.#edges.get(node) ?? []) {
        if (edge.to !== start) {
          if (!reachedBy.has(edge.to)) reachedBy.set(edge.to, edge);
          continue;
        }
        const cycle = [edge];
        for (let back = reachedBy.get(node); back !== undefined; back = reachedBy.get(back.from))
          cycle.unshift(back);
        return cycle;
      }
    }
    return undefined;
  }
}
