import type { ReplicaId } from "#proto";

/** Snapshots of one group that are under way to followers. */
export class OutgoingSnapshots {
  readonly #indexes: Map<ReplicaId, number> = new Map();

  get any(): boolean {
    return this.#indexes.size > 0;
  }

  /** The lowest index one was taken at: compaction stays below (R9). Infinity when none is under way. */
  get lowestIndex(): number {
    let lowest = Number.POSITIVE_INFINITY;
    for (const index of this.#indexes.values()) lowest = Math.min(lowest, index);
    return lowest;
  }

  begin(to: ReplicaId, index: number): void {
    this.#indexes.set(to, index);
  }

  end(to: ReplicaId): void {
    this.#indexes.delete(to);
  }
}
