import { useMemo } from "preact/hooks";
import { rate, timeOfDay } from "../../logic/format.ts";
import { type HeatRow, loadsOf, type Measure, peakOf } from "../../logic/heat.ts";
import type { MapShard, Span } from "../../logic/shard-map.ts";
import { type HeatBand, heatLevels } from "./paint.ts";

export const heatHeight = 180;
/** The first samples do not fill the whole height. */
const spanMsMin = 120_000;
const firstSampleMs = 10_000;

export interface Heat {
  readonly bands: readonly HeatBand[];
  readonly peak: number;
  /** The times at the top, in the middle and at the bottom. */
  readonly timesMs: readonly number[];
}

/** Time runs upwards, so that the newest load is next to the nodes that serve it. */
export function useHeat(
  rows: readonly HeatRow[],
  shards: readonly MapShard[],
  columns: readonly Span[],
  measure: Measure,
): Heat {
  return useMemo(() => {
    const lastMs = rows.at(-1)?.atMs ?? 0;
    const startOf = (i: number): number => rows[i - 1]?.atMs ?? (rows[0]?.atMs ?? 0) - firstSampleMs;
    const spanMs = Math.max(spanMsMin, lastMs - startOf(0));
    const yOf = (ms: number): number => Math.round(((lastMs - ms) / spanMs) * heatHeight);
    const bands = rows.map((row, i) => {
      const loads = loadsOf(row, shards, measure);
      return {
        top: yOf(row.atMs),
        bottom: yOf(startOf(i)),
        loads: columns.map((column) => peakOf(loads, column)),
      };
    });
    const peak = Math.max(0, ...bands.map(({ loads }) => Math.max(0, ...loads)));
    return { bands, peak, timesMs: rows.length === 0 ? [] : [lastMs, lastMs - spanMs / 2, lastMs - spanMs] };
  }, [rows, shards, columns, measure]);
}

export function HeatTimes({ heat }: { readonly heat: Heat }) {
  return (
    <div class="times" style={{ height: `${heatHeight}px` }}>
      {heat.timesMs.map((ms) => (
        <span key={ms}>{timeOfDay(ms)}</span>
      ))}
    </div>
  );
}

export function HeatScale({ heat }: { readonly heat: Heat }) {
  if (heat.bands.length === 0) return null;
  if (heat.peak === 0) return <span class="note">No load in this range and period</span>;
  return (
    <span class="scale note">
      0
      <span>
        {Array.from({ length: heatLevels + 1 }, (_, level) => `var(--heat-${level})`).map((background) => (
          <i key={background} style={{ background }} />
        ))}
      </span>
      {rate(heat.peak)}/s per shard
    </span>
  );
}
