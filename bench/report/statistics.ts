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
