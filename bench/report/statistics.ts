/** NaN for no values. For an even count, the mean of the middle two. */
export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  const middle = sorted.length / 2;
  const upper = sorted[Math.floor(middle)] ?? Number.NaN;
  const lower = sorted[Math.ceil(middle) - 1] ?? Number.NaN;
  return (lower + upper) / 2;
}

/**
 * The median of `ours[i] / theirs[i]`. Both values of a pair were measured within seconds, so the machine's
 * drift cancels out. It would not in a ratio of two medians.
 */
export function medianRatio(ours: readonly number[], theirs: readonly number[]): number {
  const pairs = Math.min(ours.length, theirs.length);
  return median(
    Array.from({ length: pairs }, (_, at) => (ours[at] ?? Number.NaN) / (theirs[at] ?? Number.NaN)),
  );
}

/**
 * The busiest node's cost in each round. The node is chosen once, by its median, because the maximum of each
 * round would grow with the number of nodes from noise alone.
 * @param rounds - for each round, the cost at each node
 */
export function busiestOf(rounds: readonly (readonly number[])[]): readonly number[] {
  const byNode = (rounds[0] ?? []).map((_, node) => rounds.map((round) => round[node] ?? Number.NaN));
  return byNode.toSorted((a, b) => median(b) - median(a))[0] ?? [];
}

/** Student's t for a two-sided 95 % interval, by degrees of freedom from 1. */
const studentT = [12.71, 4.3, 3.18, 2.78, 2.57, 2.45, 2.36, 2.31, 2.26, 2.23];

export interface Interval {
  readonly mean: number;
  /** NaN for a single pair. */
  readonly low: number;
  readonly high: number;
}

/** The geometric mean of `ours[i] / theirs[i]`, with its 95 % confidence interval. */
export function ratioInterval(ours: readonly number[], theirs: readonly number[]): Interval {
  const logs = ours.map((value, at) => Math.log(value / (theirs[at] ?? Number.NaN)));
  const degrees = logs.length - 1;
  const mean = logs.reduce((sum, log) => sum + log, 0) / logs.length;
  const variance = logs.reduce((sum, log) => sum + (log - mean) ** 2, 0) / degrees;
  // Beyond the table, this approximation is less than 1 % too large.
  const t = studentT[degrees - 1] ?? 1.96 + 2.7 / degrees;
  const margin = t * Math.sqrt(variance / logs.length);
  return { mean: Math.exp(mean), low: Math.exp(mean - margin), high: Math.exp(mean + margin) };
}
