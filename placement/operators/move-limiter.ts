import type { NodeId } from "#proto";
import type { Model } from "../model/model.ts";
import { hasCopied, priorityOf, receiversOf } from "../model/priority.ts";
import type { MoveInfo } from "../state/records.ts";

/**
 * Enforces `max_concurrent_moves`, which counts the moves that a node takes part in as source or as target. A
 * move counts until its copy is complete, and never against a move of a higher priority (R107).
 */
export class MoveLimiter {
  readonly #model: Model;
  /** The priorities of each node's moves. */
  readonly #running = new Map<NodeId, number[]>();

  constructor(model: Model) {
    this.#model = model;
    for (const row of model.state.operations.values()) {
      if (row.state !== "running" || row.move === undefined) continue;
      if (row.steps[row.at]?.kind === "turn" || hasCopied(model, row)) continue;
      this.take(row.move);
      for (const to of receiversOf(row)) if (to !== row.move.to) this.take({ to, bytes: row.move.bytes });
    }
  }

  /** Returns the nodes of this move that are at their limit. */
  full(move: MoveInfo): NodeId[] {
    const priority = priorityOf(this.#model, move);
    return limitedNodes(this.#model, move).filter((node) => {
      const ahead = this.#running.get(node)?.filter((other) => other >= priority) ?? [];
      return ahead.length >= this.#model.settings.max_concurrent_moves;
    });
  }

  has(move: MoveInfo): boolean {
    return this.full(move).length === 0;
  }

  /** Counts a move as running. */
  take(move: MoveInfo): void {
    const priority = priorityOf(this.#model, move);
    for (const node of limitedNodes(this.#model, move))
      this.#running.set(node, [...(this.#running.get(node) ?? []), priority]);
  }
}

/** A node that is not up does not count as a source, because its replicas are copied from other nodes. */
export function limitedNodes({ nodes }: Model, { from, to }: MoveInfo): NodeId[] {
  const source = from !== undefined && nodes.get(from)?.liveness === "up" ? [from] : [];
  return to === undefined ? source : [...source, to];
}
