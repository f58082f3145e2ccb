/** Returns the item with the lexicographically lowest rank. The first item wins a tie. */
export function lowest<T>(items: Iterable<T>, rankOf: (item: T) => readonly number[]): T | undefined {
  let best: { item: T; rank: readonly number[] } | undefined;
  for (const item of items) {
    const rank = rankOf(item);
    if (best === undefined || compareRanks(rank, best.rank) < 0) best = { item, rank };
  }
  return best?.item;
}

export function compareRanks(a: readonly number[], b: readonly number[]): number {
  for (let at = 0; at < a.length; at++) {
    const difference = (a[at] ?? 0) - (b[at] ?? 0);
    if (difference !== 0) return difference;
  }
  return 0;
}
