/** Consecutive samples to declare the disk slow, and healthy again. The hysteresis stops leaders flapping. */
const samplesToDegrade = 3;
const samplesToRecover = 30;
/** A disk is slow if its syncs take this many times the median of its peers. */
const slowFactor = 4;

/**
 * Detects whether this node's syncs are slow relative to its peers' (R39). If all nodes are slow, none counts
 * as slow, because moving leaders would not help.
 */
export class SlowSyncs {
  readonly #slowMs: number;
  #slow = false;
  /** Consecutive samples that contradict the current state. */
  #against = 0;

  /** @param slowMs - syncs faster than this never count as slow */
  constructor(slowMs: number) {
    this.#slowMs = slowMs;
  }

  get slow(): boolean {
    return this.#slow;
  }

  /**
   * Records one sample.
   * @param measuredMs - this node's sync latency since the previous sample
   * @param othersMs - the sync latencies of the nodes of its tier that share a group with this one
   * @param stallMs - the longest delay of the event loop meanwhile. It delays both the start of a sync and
   *   the notice of its end, and is no fault of the disk.
   */
  sample(measuredMs: number, othersMs: readonly number[], stallMs = 0): void {
    const ownMs = measuredMs - 2 * stallMs;
    const median = [...othersMs].sort((a, b) => a - b)[(othersMs.length - 1) >> 1];
    // To recover, latency must fall below half the threshold.
    const margin = this.#slow ? 2 : 1;
    const isSlow =
      median !== undefined && ownMs * margin >= this.#slowMs && ownMs * margin >= slowFactor * median;
    this.#against = isSlow === this.#slow ? 0 : this.#against + 1;
    if (this.#against < (this.#slow ? samplesToRecover : samplesToDegrade)) return;
    this.#slow = isSlow;
    this.#against = 0;
  }
}
