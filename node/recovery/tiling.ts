import { compareBytes, inRange, noBytes, type ShardDescriptor } from "#proto";

export type KeyRange = Pick<ShardDescriptor, "start" | "end">;

/**
 * Removes the overlaps between shard ranges that were recorded at different times. The newer of two
 * overlapping ranges is kept. A parent from before a split keeps the part before its children, as the split
 * would have left it.
 * @returns the remaining ranges in key order, and the gaps between them
 */
export function tile<Shard extends ShardDescriptor>(
  shards: readonly Shard[],
): { readonly kept: readonly Shard[]; readonly gaps: readonly KeyRange[] } {
  const kept: Shard[] = [];
  for (const shard of [...shards].sort((a, b) => b.epoch.version - a.epoch.version)) {
    if (kept.some(({ start, end }) => inRange(shard.start, start, end))) continue;
    const next = kept.filter(({ start }) => inRange(start, shard.start, shard.end)).sort(byStart)[0];
    kept.push(next === undefined ? shard : { ...shard, end: next.start });
  }
  kept.sort(byStart);
  const gaps: KeyRange[] = [];
  let from: Uint8Array = noBytes;
  let isOpen = true;
  for (const { start, end } of kept) {
    if (compareBytes(from, start) !== 0) gaps.push({ start: from, end: start });
    from = end;
    isOpen = end.length > 0;
  }
  if (isOpen) gaps.push({ start: from, end: noBytes });
  return { kept, gaps };
}

function byStart(a: KeyRange, b: KeyRange): number {
  return compareBytes(a.start, b.start);
}
