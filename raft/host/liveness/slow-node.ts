import type { RoundTripReport } from "./heartbeat-payload.ts";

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
  /** The reports of those peers that have one. */
  readonly reports: readonly RoundTripReport[];
}

/** The first windows of a process are ignored, because it is still compiling its code and catching up. */
const startWindows = 2;
/** A node is judged by the third slowest of this many windows, so that one or two incidents do not count. */
const recentWindows = 8;
const judgedRank = 3;
/**
 * Those three are compared with this many windows of the peers. Random pauses that all nodes have would
 * otherwise mark the node on which they happen to accumulate.
 */
const historyWindows = 32;
/** This many slow windows in a row are no coincidence, and are compared with the peers' recent ones only. */
const steadyWindows = 4;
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
  #history: { readonly roundTripMs: number; readonly isCpuBound: boolean }[] = [];
  #report: RoundTripReport | undefined;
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

  get report(): RoundTripReport | undefined {
    return this.#report;
  }

  /**
   * Records one window.
   * @param isCpuBound - this node's own work used most of its CPU during the window. Such a window never
   *   makes it slow, because its leaders would saturate the next node in turn.
   */
  sample({ roundTripsMs, reports }: RoundTripWindow, isCpuBound: boolean): void {
    this.#windows += 1;
    if (this.#windows <= startWindows) return;
    const windowMs = highest(roundTripsMs, (roundTripsMs.length >> 1) + 1) ?? 0;
    this.#history = [...this.#history, { roundTripMs: windowMs, isCpuBound }].slice(-historyWindows);
    const allMs = this.#history.map(({ roundTripMs }) => roundTripMs);
    const lastMs = allMs.slice(-recentWindows);
    const recentMs = highest(lastMs, judgedRank - 1);
    const historyMs = highest(allMs, allMs.length < historyWindows ? 1 : judgedRank - 1);
    if (recentMs !== undefined && historyMs !== undefined) this.#report = { recentMs, historyMs };
    const peers = medianOf(reports);
    if (this.#slowness === undefined) this.#checkDegraded(peers);
    else this.#checkRecovered(highest(lastMs, judgedRank) ?? 0, peers?.recentMs);
  }

  /** @returns the comparison by which this node is slow, if any */
  #compare(peers: RoundTripReport): Slowness | undefined {
    const countedMs = this.#history.map(({ roundTripMs, isCpuBound }) => (isCpuBound ? 0 : roundTripMs));
    const steadyMs = highest(countedMs.slice(-steadyWindows), steadyWindows) ?? 0;
    const repeatedMs = highest(countedMs.slice(-recentWindows), judgedRank) ?? 0;
    return [
      { roundTripMs: steadyMs, peersRoundTripMs: peers.recentMs },
      { roundTripMs: repeatedMs, peersRoundTripMs: peers.historyMs },
    ].find(({ roundTripMs, peersRoundTripMs }) => roundTripMs >= this.#thresholdMs(peersRoundTripMs));
  }

  #checkDegraded(peers: RoundTripReport | undefined): void {
    const slowness = peers && this.#compare(peers);
    this.#against = slowness === undefined ? 0 : this.#against + 1;
    if (this.#against < windowsToDegrade) return;
    const isRelapse = this.#windows - this.#recoveredAtWindow < windowsToForget;
    const { min, max } = windowsToRecover;
    this.#windowsToRecover = isRelapse ? Math.min(2 * this.#windowsToRecover, max) : min;
    this.#slowness = slowness;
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

/** The upper median. A single peer has none: it shares its link with this node, so neither can be blamed. */
function medianOf(reports: readonly RoundTripReport[]): RoundTripReport | undefined {
  if (reports.length < 2) return undefined;
  const median = (field: keyof RoundTripReport): number => {
    const valuesMs = reports.map((report) => report[field]);
    return highest(valuesMs, (reports.length + 1) >> 1) ?? 0;
  };
  return { recentMs: median("recentMs"), historyMs: median("historyMs") };
}

/** @param rank - 1 for the highest value */
function highest(values: readonly number[], rank: number): number | undefined {
  return values.toSorted((a, b) => b - a)[rank - 1];
}
