/**
 * The heat map: the load history by key range, projected onto the present shards.
 * @module
 */
import type { LoadHistory } from "../api/types.ts";
import type { MapShard, Span } from "./shard-map.ts";

export const heatKeptMs = 15 * 60_000;

export type Measure = "requests" | "reads" | "writes";

export interface HeatRow {
  readonly atMs: number;
  readonly ranges: readonly {
    readonly start: string;
    readonly end: string;
    readonly reads: number;
    readonly writes: number;
  }[];
}

export function appendHistory(rows: readonly HeatRow[], { bounds, samples }: LoadHistory): HeatRow[] {
  const fresh = samples.map(({ at_ms: atMs, ranges }) => ({
    atMs,
    ranges: ranges.map(([start = 0, end = 0, reads = 0, writes = 0]) => ({
      start: bounds[start] ?? "",
      end: bounds[end] ?? "",
      reads,
      writes,
    })),
  }));
  const all = [...rows, ...fresh];
  const lastMs = all.at(-1)?.atMs ?? 0;
  return all.filter(({ atMs }) => lastMs - atMs < heatKeptMs);
}

/**
 * The load of each present shard at the time of a row. A shard that has split since passes its load to all
 * its parts.
 */
export function loadsOf(
  { ranges }: HeatRow,
  shards: readonly Pick<MapShard, "start">[],
  measure: Measure,
): Float32Array {
  const loads = new Float32Array(shards.length);
  for (const { start, end, reads, writes } of ranges) {
    const load = (measure === "writes" ? 0 : reads) + (measure === "reads" ? 0 : writes);
    for (let i = indexOfKey(shards, start); i < shards.length; i++) {
      if (end !== "" && (shards[i]?.start ?? "") >= end) break;
      loads[i] = Math.max(loads[i] ?? 0, load);
    }
  }
  return loads;
}

/** The index of the shard that holds an encoded key. */
function indexOfKey(shards: readonly Pick<MapShard, "start">[], key: string): number {
  let low = 0;
  for (let high = shards.length - 1; low < high;) {
    const middle = Math.ceil((low + high) / 2);
    if ((shards[middle]?.start ?? "") <= key) low = middle;
    else high = middle - 1;
  }
  return low;
}

export function peakOf(loads: Float32Array, { from, to }: Span): number {
  let peak = 0;
  for (let i = from; i < to; i++) peak = Math.max(peak, loads[i] ?? 0);
  return peak;
}

/** 0 for no load, otherwise 1 to `levels`. The square root keeps light load visible beside a hot shard. */
export function levelOf(load: number, peak: number, levels: number): number {
  return load <= 0 ? 0 : Math.min(levels, Math.ceil(Math.sqrt(load / peak) * levels));
}
