import type { ReplicaId } from "#proto";

/** The snapshots of one group that are being sent to followers. */
export class OutgoingSnapshots {
  readonly #indexes: Map<ReplicaId, number> = new Map();

  get any(): boolean {
    return this.#indexes.size > 0;
  }

  /** The lowest index of any snapshot in flight, or Infinity. Compaction must not pass it (R9). */
  get lowestIndex(): number {
    let lowest = Number.POSITIVE_INFINITY;
    for (const index of this.#indexes.values()) lowest = Math.min(lowest, index);
    return lowest;
  }

  has(to: ReplicaId): boolean {
    return this.#indexes.has(to);
  }

  begin(to: ReplicaId, index: number): void {
    this.#indexes.set(to, index);
  }

  end(to: ReplicaId): void {
    this.#indexes.delete(to);
  }
}
