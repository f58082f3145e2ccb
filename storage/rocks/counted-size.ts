import type { Engine, Range } from "../engine.ts";

/** A count reads no more than this: it runs on this thread, for each shard every few seconds. */
export const countedRowsMax = 256;
export const countedBytesMax: number = 2 ** 20;

/** The size of a range's first rows; `finished`: those are all. */
export interface CountedSize {
  readonly bytes: number;
  readonly keys: number;
  readonly finished: boolean;
}

/** Scans the range, and so walks over every deleted row that the engine still keeps in it. */
export function countedSize(engine: Pick<Engine, "scan">, range: Range): CountedSize {
  const { rows, finished } = engine.scan(range, { limit: countedRowsMax, maxBytes: countedBytesMax });
  return { bytes: rows.reduce((bytes, row) => bytes + row.length, 0), keys: rows.length / 2, finished };
}
