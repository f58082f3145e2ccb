/**
 * Finds the cycles of a graph as Tarjan's strongly connected components. A single node counts only if it has
 * an edge to itself.
 * @module
 */
export function cyclesOf(graph: ReadonlyMap<string, readonly string[]>): string[][] {
  /** The order in which each node was first visited. */
  const met = new Map<string, number>();
  const path: string[] = [];
  const cycles: string[][] = [];

  /** @returns the earliest node on the path that `node` reaches */
  function visit(node: string): number {
    const order = met.size;
    met.set(node, order);
    path.push(node);
    let low = order;
    for (const next of graph.get(node) ?? []) {
      if (!met.has(next)) low = Math.min(low, visit(next));
      else if (path.includes(next)) low = Math.min(low, met.get(next) ?? low);
    }
    if (low === order) {
      const cycle = path.splice(path.indexOf(node));
      if (cycle.length > 1 || graph.get(node)?.includes(node) === true) cycles.push(cycle.sort());
    }
    return low;
  }

  for (const node of graph.keys()) if (!met.has(node)) visit(node);
  return cycles;
}
