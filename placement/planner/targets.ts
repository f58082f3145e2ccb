import type { NodeId } from "#proto";
import { conflictsAmong, conflictsWith, type Located } from "./failure-domains.ts";

export interface Target {
  readonly node: NodeId;
  /** The shard's conflict score with a replica on this node. */
  readonly conflicts: number;
}

/** Ranks nodes by their failure domains alone. Many shards have the same nodes, and share one ranking. */
export class Targets {
  readonly #candidates: readonly Located[];
  readonly #rankings = new Map<string, readonly Target[]>();

  constructor(candidates: readonly Located[]) {
    this.#candidates = candidates;
  }

  /** The candidates for a replica beside `others`, by their conflicts and then in their given order. */
  beside(others: readonly Located[]): readonly Target[] {
    const key = others
      .map(({ id }) => id)
      .sort((a, b) => a - b)
      .join();
    return this.#rankings.getOrInsertComputed(key, () => this.#rank(others));
  }

  #rank(others: readonly Located[]): Target[] {
    const among = conflictsAmong(others);
    return this.#candidates
      .filter((node) => !others.includes(node))
      .map((node) => ({ node: node.id, conflicts: among + conflictsWith(node, others) }))
      .sort((a, b) => a.conflicts - b.conflicts);
  }
}
