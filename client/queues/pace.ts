/**
 * Beyond the free slots, a claim takes the jobs that would end within this time, at the pace of the previous
 * claim's jobs.
 */
const aheadMs = 100;
/** The jobs claimed ahead are at most this factor times the square of the number of quick jobs. */
const growthMax = 16;

/** Decides how many jobs a consumer claims ahead of its free slots. */
export class ClaimPace {
  /** The jobs that have ended within `aheadMs` of their claim, since the last claim. */
  #quick = 0;
  /** The time from the claim of the last quick job to its end. */
  #quickMs = 0;

  /** @param tookMs - the time from a job's claim to its end */
  note(tookMs: number): void {
    if (tookMs >= aheadMs) return;
    this.#quick += 1;
    this.#quickMs = tookMs;
  }

  /** The number of jobs that the next claim takes ahead. Each job's end counts towards one claim. */
  takeAhead(): number {
    const quick = this.#quick;
    this.#quick = 0;
    return Math.floor(quick * Math.min(growthMax * quick, aheadMs / this.#quickMs));
  }
}
