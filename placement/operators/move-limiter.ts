import type { NodeId } from "#proto";
import type { Model } from "../model/model.ts";
import type { MoveInfo } from "../state/records.ts";

/**
 * Enforces `max_concurrent_moves`, which counts the moves that a node takes part in as source or as target. A
 * node that is not up does not count as a source, because its replicas are copied from other nodes.
 */
export class MoveLimiter {
  readonly #model: Model;
  readonly #counts = new Map<NodeId, number>();

  constructor(model: Model) {
    this.#model = model;
    for (const row of model.state.operations.values()) {
      if (row.state !== "running" || row.move === undefined) continue;
      if (row.steps[row.at]?.kind !== "turn") this.take(row.move);
    }
  }

  /** Returns the nodes of this move that are at their limit. */
  full(move: MoveInfo): NodeId[] {
    const max = this.#model.settings.max_concurrent_moves;
    return this.#nodesOf(move).filter((node) => (this.#counts.get(node) ?? 0) >= max);
  }

  has(move: MoveInfo): boolean {
    return this.full(move).length === 0;
  }

  /** Counts a move as running. */
  take(move: MoveInfo): void {
    for (const node of this.#nodesOf(move)) this.#counts.set(node, (this.#counts.get(node) ?? 0) + 1);
  }

  #nodesOf({ from, to }: MoveInfo): NodeId[] {
    const source = from !== undefined && this.#model.nodes.get(from)?.liveness === "up" ? [from] : [];
    return to === undefined ? source : [...source, to];
  }
}
