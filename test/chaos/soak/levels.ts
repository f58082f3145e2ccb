/** The criteria for a series that levels off, and for a workload that makes progress. @module */
import { quantile } from "../../support/figures.ts";

/** The first third of a run is its warm-up, which must outlast the ten minutes that shards keep sessions. */
export const judgedMinutesMin = 30;

export interface Point {
  readonly atMs: number;
  /** Undefined if the measurement failed. */
  readonly value: number | undefined;
}

/** A level may rise by this share of itself or by this amount, whichever is more. */
export interface Tolerance {
  readonly share: number;
  readonly amount: number;
  /** The quantile that is compared in place of the median, which is unstable in a series that alternates. */
  readonly quantile?: number;
}

export interface Level {
  readonly verdict: "level" | "grows" | "unmeasured";
  /** The levels of the middle and the last third. */
  readonly middle: number;
  readonly last: number;
}

/**
 * Compares the last third of a run with the middle third. Medians ignore the peaks of faults, collections and
 * compactions. A third is unmeasured unless most of its measurements have succeeded.
 */
export function levelOf(points: readonly Point[], durationMs: number, tolerance: Tolerance): Level {
  const { share, amount } = tolerance;
  const levelIn = (third: number): number => {
    const within = points.filter(({ atMs }) => Math.floor((3 * atMs) / durationMs) === third);
    const values = within.flatMap(({ value }) => value ?? []);
    return values.length > within.length / 2 ? quantile(values, tolerance.quantile ?? 0.5) : Number.NaN;
  };
  const [middle, last] = [levelIn(1), levelIn(2)];
  if (Number.isNaN(middle) || Number.isNaN(last)) return { verdict: "unmeasured", middle, last };
  return { verdict: last - middle > Math.max(share * middle, amount) ? "grows" : "level", middle, last };
}

/** The longest period in which a counter, which is 0 at the start of the run, is known not to have risen. */
export function longestStallMs(points: readonly Point[]): number {
  let highest = { atMs: 0, value: 0 };
  let longestMs = 0;
  for (const { atMs, value = 0 } of points) {
    if (value > highest.value) highest = { atMs, value };
    longestMs = Math.max(longestMs, atMs - highest.atMs);
  }
  return longestMs;
}
