interface Edge {
  readonly from: Vertex;
  readonly to: Vertex;
  readonly cost: number;
  capacity: number;
}

/** The edges that leave a vertex in the residual graph, by their ends. */
type Vertex = Map<Vertex, Edge>;

/** A directed graph with capacities and costs, for the algorithm of successive shortest paths. */
export class FlowNetwork {
  readonly #vertices = new Map<string, Vertex>();

  /** Adds to the capacity of an edge. Two vertices have an edge in only one direction. */
  add(from: string, to: string, capacity: number, cost = 0): void {
    edgeOf(this.#vertex(from), this.#vertex(to), cost).capacity += capacity;
  }

  /** Returns the maximum flow with its lowest cost, and uses up its capacities. */
  send(source: string, sink: string): { readonly flow: number; readonly cost: number } {
    const total = { flow: 0, cost: 0 };
    for (;;) {
      const path = cheapestPath(this.#vertex(source), this.#vertex(sink));
      if (path.length === 0) return total;
      const flow = Math.min(...path.map(({ capacity }) => capacity));
      for (const edge of path) {
        edge.capacity -= flow;
        edgeOf(edge.to, edge.from, -edge.cost).capacity += flow;
        total.cost += flow * edge.cost;
      }
      total.flow += flow;
    }
  }

  #vertex(name: string): Vertex {
    const vertex: Vertex = this.#vertices.get(name) ?? new Map();
    this.#vertices.set(name, vertex);
    return vertex;
  }
}

function edgeOf(from: Vertex, to: Vertex, cost: number): Edge {
  const edge = from.get(to) ?? { from, to, cost, capacity: 0 };
  from.set(to, edge);
  return edge;
}

/** The Bellman–Ford algorithm, because residual edges have negative costs. Empty if there is no path. */
function cheapestPath(source: Vertex, sink: Vertex): readonly Edge[] {
  const start = { cost: 0, path: [] as Edge[] };
  const best = new Map([[source, start]]);
  const queue = new Map(best);
  for (const [vertex, { cost, path }] of queue) {
    queue.delete(vertex);
    for (const edge of vertex.values()) {
      const knownCost = best.get(edge.to)?.cost ?? Number.POSITIVE_INFINITY;
      if (edge.capacity <= 0 || cost + edge.cost >= knownCost) continue;
      const cheaper = { cost: cost + edge.cost, path: [...path, edge] };
      best.set(edge.to, cheaper);
      queue.set(edge.to, cheaper);
    }
  }
  return best.get(sink)?.path ?? [];
}
