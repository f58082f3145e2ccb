import { type ApiType, compareBytes, hexOf } from "#proto";
import { loadOf } from "./load.ts";
import type { Model } from "./model.ts";
import { type Steps, visitInSteps } from "./steps.ts";

const intervalMs = 10_000;
const keptMs = 15 * 60_000;
/** With more loaded shards than this in a keyspace, neighbours share a range. */
const rangesMax = 200;

/** The rates are those of the range's busiest shard, so that one hot shard is not averaged away. */
interface Range {
  readonly start: Uint8Array;
  readonly end: Uint8Array;
  readonly reads: number;
  readonly writes: number;
}

interface Sample {
  readonly takenMs: number;
  readonly wallMs: number;
  /** By keyspace id. Shards without load are omitted. */
  readonly ranges: ReadonlyMap<number, readonly Range[]>;
}

/**
 * The recent load of each key range, in the memory of the placement leader. It records ranges and not shard
 * ids, so a sample stays meaningful after a split or merge.
 */
export class LoadHistory {
  #samples: Sample[] = [];

  /** Takes a sample, unless the last one is recent. */
  *record(model: Model): Steps {
    const { nowMs } = model;
    if (!model.warm || nowMs - (this.#samples.at(-1)?.takenMs ?? -intervalMs) < intervalMs) return;
    const loaded = new Map<number, Range[]>();
    yield* visitInSteps(model.shards.values(), (shard) => {
      const { readsPerSecond: reads = 0, writesPerSecond: writes = 0 } = loadOf(model, shard) ?? {};
      if (reads + writes === 0) return;
      const { keyspace, start, end } = shard.descriptor;
      const ranges = loaded.getOrInsertComputed(keyspace, () => []);
      ranges.push({ start, end, reads, writes });
    });
    const ranges = new Map([...loaded].map(([keyspace, all]) => [keyspace, coarsen(all)]));
    this.#samples = this.#samples.filter(({ takenMs }) => nowMs - takenMs < keptMs);
    this.#samples.push({ takenMs: nowMs, wallMs: Math.floor(model.wallMicros / 1_000), ranges });
  }

  /** @param afterMs - omits the samples up to this wall-clock time */
  view(keyspace: number, afterMs: number): ApiType<"LoadHistory"> {
    const bounds = new Map<string, number>();
    const indexOf = (key: Uint8Array): number => bounds.getOrInsert(hexOf(key), bounds.size);
    const samples = this.#samples
      .filter(({ wallMs }) => wallMs > afterMs)
      .map(({ wallMs, ranges }) => ({
        at_ms: wallMs,
        ranges: (ranges.get(keyspace) ?? []).map((r) => [
          indexOf(r.start),
          indexOf(r.end),
          roundedRate(r.reads),
          roundedRate(r.writes),
        ]),
      }));
    return { interval_ms: intervalMs, bounds: [...bounds.keys()], samples };
  }
}

/** Sums of rates have long fractions, which would double the size of a response. */
export function roundedRate(perSecond: number): number {
  return Math.round(perSecond * 10) / 10;
}

function coarsen(ranges: Range[]): Range[] {
  ranges.sort((a, b) => compareBytes(a.start, b.start));
  const size = Math.ceil(ranges.length / rangesMax);
  return Array.from({ length: Math.ceil(ranges.length / size) }, (_, i) =>
    ranges.slice(i * size, (i + 1) * size).reduce((merged, next) => ({
      ...(next.reads + next.writes > merged.reads + merged.writes ? next : merged),
      start: merged.start,
      end: next.end,
    })),
  );
}
