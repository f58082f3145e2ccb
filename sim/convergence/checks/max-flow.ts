/** A directed graph with capacities, for the Edmonds–Karp algorithm. */
export class FlowNetwork {
  readonly #residual = new Map<string, Map<string, number>>();

  /** Adds to the capacity of an edge. */
  add(from: string, to: string, capacity: number): void {
    const edges = this.#residual.get(from) ?? new Map<string, number>();
    this.#residual.set(from, edges.set(to, (edges.get(to) ?? 0) + capacity));
  }

  /** Returns the maximum flow, and uses up its capacities. */
  maxFlow(source: string, sink: string): number {
    let total = 0;
    for (
      let path = this.#shortestPath(source, sink);
      path !== undefined;
      path = this.#shortestPath(source, sink)
    ) {
      const flow = Math.min(...path.map(({ capacity }) => capacity));
      for (const { from, to } of path) {
        this.add(from, to, -flow);
        this.add(to, from, flow);
      }
      total += flow;
    }
    return total;
  }

  #shortestPath(source: string, sink: string): readonly Edge[] | undefined {
    const paths = new Map<string, readonly Edge[]>([[source, []]]);
    for (const [from, path] of paths)
      for (const [to, capacity] of this.#residual.get(from) ?? [])
        if (capacity > 0 && !paths.has(to)) paths.set(to, [...path, { from, to, capacity }]);
    return paths.get(sink);
  }
}

interface Edge {
  readonly from: string;
  readonly to: string;
  readonly capacity: number;
}
