import { noBytes } from "#proto";
import { type Engine, families, type Range } from "../contract/engine.ts";
import { type ReclaimLimits, reclaimLimits } from "../limits/reclaim.ts";
import { firstSlice } from "./plan.ts";

interface FullCompactionEvents {
  /** Receives the live bytes of each finished slice. Returning false ends the compaction without `done`. */
  readonly onSlice: (liveBytes: number) => boolean;
  /** @param failure - why the compaction ended early */
  readonly done: (failure?: string) => void;
}

/** Compacts all families in slices, and stops before a slice for which the disk has no space. */
export function compactAll(
  engine: Engine,
  { onSlice, done }: FullCompactionEvents,
  limits: ReclaimLimits = reclaimLimits,
): void {
  const ranges: Range[] = families.map((family) => ({ family, start: noBytes }));
  const next = (): void => {
    const range = ranges.shift();
    if (range === undefined) return done();
    const slice = firstSlice(engine, range, limits);
    if (slice.missingBytes > 0)
      return done(`the disk needs ${Math.ceil(slice.missingBytes / 2 ** 20)} MiB more free space to compact`);
    if (slice.rest !== undefined) ranges.unshift(slice.rest);
    engine.maintenance.compact(slice.range, (error) => {
      if (error !== undefined) done(error.message);
      else if (onSlice(slice.liveBytes)) next();
    });
  };
  next();
}
