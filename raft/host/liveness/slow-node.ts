/** The latest measurement by which a node was slow (R39). Both values are 90th percentiles, in whole ms. */
export interface Slowness {
  /** The round trip from this node to the faster half of its peers. */
  readonly roundTripMs: number;
  /** The same measure, as its peers report it for themselves. */
  readonly peersRoundTripMs: number;
}

/** The measurements of one window, for the peers of this node's tier. */
export interface RoundTripWindow {
  /** This node's round trip to each peer. */
  readonly roundTripsMs: readonly number[];
  /** The `reportedMs` of those peers that have one. */
  readonly reportedMs: readonly number[];
}

/** The first windows of a process are ignored, because it is still compiling its code and catching up. */
const startWindows = 2;
/** A node is judged by the third slowest of this many windows, so that one or two incidents do not count. */
const historyWindows = 8;
const judgedRank = 3;
/** A node is slow if its round trip takes this many times that of its peers. */
const slowFactor = 4;
/** To recover, the round trip must fall below the threshold by this factor. */
const recoveryMargin = 1.5;
/** The second window gives the peers time to report a delay that has affected them too. */
const windowsToDegrade = 2;
/** Consecutive healthy windows until recovery. Each relapse doubles them, up to the maximum. */
const windowsToRecover = { min: 8, max: 256 };
/** A node that has been healthy for this many windows starts at the minimum again. */
const windowsToForget = 450;

/**
 * Detects whether this node is much slower or less steady than its peers, whatever the cause (R39). Its round
 * trip is the lower median over its peers, which a quorum needs. One slow peer of two therefore does not
 * affect it. If half of the peers report a similar one, moving leaders would not help, and it is not slow.
 */
export class SlowNode {
  readonly #slowMs: number;
  #windows = 0;
  #history: { readonly roundTripMs: number; readonly isSaturated: boolean }[] = [];
  #reportedMs: number | undefined;
  #slowness: Slowness | undefined;
  /** Consecutive windows that contradict the current state. */
  #against = 0;
  #windowsToRecover = windowsToRecover.min;
  #recoveredAtWindow = Number.NEGATIVE_INFINITY;

  /** @param slowMs - round trips faster than this never count as slow */
  constructor(slowMs: number) {
    this.#slowMs = slowMs;
  }

  /** Defined while this node is slow. */
  get slowness(): Slowness | undefined {
    return this.#slowness;
  }

  /**
   * The round trip that peers compare theirs with. It is that of the second slowest window, because delays
   * of the whole cluster that fall into three of their windows may fall into two of this node's.
   */
  get reportedMs(): number | undefined {
    return this.#reportedMs;
  }

  /**
   * Records one window.
   * @param isSaturated - this node's own work used all of its CPU during the window. Such a window never
   *   makes it slow, because its leaders would saturate the next node in turn.
   */
  sample({ roundTripsMs, reportedMs }: RoundTripWindow, isSaturated: boolean): void {
    this.#windows += 1;
    if (this.#windows <= startWindows) return;
    const windowMs = highest(roundTripsMs, (roundTripsMs.length >> 1) + 1) ?? 0;
    this.#history = [...this.#history, { roundTripMs: windowMs, isSaturated }].slice(-historyWindows);
    const allMs = this.#history.map(({ roundTripMs }) => roundTripMs);
    this.#reportedMs = highest(allMs, judgedRank - 1);
    // A single peer shares its only link with this node, so neither can be blamed.
    const peersMs = reportedMs.length < 2 ? undefined : highest(reportedMs, (reportedMs.length + 1) >> 1);
    if (this.#slowness === undefined) this.#checkDegraded(peersMs);
    else this.#checkRecovered(highest(allMs, judgedRank) ?? 0, peersMs);
  }

  #checkDegraded(peersRoundTripMs: number | undefined): void {
    const countedMs = this.#history.filter(({ isSaturated }) => !isSaturated).map((one) => one.roundTripMs);
    const roundTripMs = highest(countedMs, judgedRank) ?? 0;
    const isSlow = peersRoundTripMs !== undefined && roundTripMs >= this.#thresholdMs(peersRoundTripMs);
    this.#against = isSlow ? this.#against + 1 : 0;
    if (!isSlow || this.#against < windowsToDegrade) return;
    const isRelapse = this.#windows - this.#recoveredAtWindow < windowsToForget;
    const { min, max } = windowsToRecover;
    this.#windowsToRecover = isRelapse ? Math.min(2 * this.#windowsToRecover, max) : min;
    this.#slowness = { roundTripMs, peersRoundTripMs };
    this.#against = 0;
  }

  /** Without peers to compare with, only a round trip that is fast in itself counts as healthy. */
  #checkRecovered(roundTripMs: number, peersRoundTripMs: number | undefined): void {
    const thresholdMs = this.#thresholdMs(peersRoundTripMs ?? 0);
    if (peersRoundTripMs !== undefined && roundTripMs >= thresholdMs)
      this.#slowness = { roundTripMs, peersRoundTripMs };
    this.#against = roundTripMs * recoveryMargin < thresholdMs ? this.#against + 1 : 0;
    if (this.#against < this.#windowsToRecover) return;
    this.#slowness = undefined;
    this.#recoveredAtWindow = this.#windows;
    this.#against = 0;
  }

  #thresholdMs(peersRoundTripMs: number): number {
    return Math.max(this.#slowMs, slowFactor * peersRoundTripMs);
  }
}

/** @param rank - 1 for the highest value */
function highest(values: readonly number[], rank: number): number | undefined {
  return values.toSorted((a, b) => b - a)[rank - 1];
}
