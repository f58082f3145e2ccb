import type { Engine, Range, RangeSize } from "../contract/engine.ts";

/** Limits of one count: small, because it runs on the main thread, for each shard every few seconds. */
export const countedRowsMax = 256;
export const countedBytesMax: number = 2 ** 20;

/** The size of the first rows of a range. `finished` is true if the range has no further rows. */
export interface CountedSize extends RangeSize {
  readonly finished: boolean;
}

/** Counts by scanning, which also walks over every tombstone that the engine still keeps in the range. */
export function countedSize(engine: Pick<Engine, "scan">, range: Range): CountedSize {
  const { rows, finished } = engine.scan(range, { limit: countedRowsMax, maxBytes: countedBytesMax });
  return { bytes: rows.reduce((bytes, row) => bytes + row.length, 0), keys: rows.length / 2, finished };
}
