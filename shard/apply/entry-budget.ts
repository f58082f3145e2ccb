import { applySliceBytes } from "#proto";

/**
 * The stored values that the commands of the entry being applied have loaded and written again (R115). An
 * entry of an earlier format is not bounded, and nothing is charged to it.
 */
export class EntryBudget {
  isBounded = false;
  /**
   * The size of the budget. All replicas must agree on it, so only the simulator changes it, to reach it with
   * small values.
   */
  sliceBytes: number = applySliceBytes;
  #bytes = 0;
  #settledBytes = 0;

  begin(isBounded: boolean): void {
    this.isBounded = isBounded;
    this.#bytes = 0;
    this.#settledBytes = 0;
  }

  /** Whether the budget is used up. The routers' remaining writes are then left to a later entry. */
  get isSpent(): boolean {
    return this.#bytes >= this.sliceBytes;
  }

  charge(bytes: number): void {
    if (this.isBounded) this.#bytes += bytes;
  }

  /**
   * Runs the leader's own finish of a part, unless earlier ones have used a whole budget. The routers' writes
   * do not count, so they cannot keep a part locked (R46).
   */
  settle(finish: () => void): void {
    if (this.#settledBytes >= this.sliceBytes) return;
    const before = this.#bytes;
    finish();
    this.#settledBytes += this.#bytes - before;
  }
}
