import { keyBehind } from "#proto";
import type { Clock } from "#runtime";
import type { Batch, Engine, Range } from "#storage";
import type { FailStop } from "./fail-stop.ts";

/** Of a thread that works at nothing else, such slices take a quarter. */
const restsPerWork = 3;
const leastRestMs = 1;
/** Read in one slice of deleting, at most. */
const sliceBytes = 1024 * 1024;

/**
 * Does work that can wait, a slice now and each other one once the thread has had a multiple of the last one's
 * time for what cannot (R13).
 * @param slice - does one; says whether more is left
 */
export function inSlices(clock: Clock, failStop: Pick<FailStop, "guarded">, slice: () => boolean): void {
  const startMs = clock.nowMs();
  if (!slice()) return;
  const tookMs = clock.nowMs() - startMs;
  const restMs = Math.max(leastRestMs, tookMs * restsPerWork);
  clock.after(restMs, () => failStop.guarded(() => inSlices(clock, failStop, slice)));
}

/**
 * Deletes the first rows of a range, a slice's worth.
 * @returns what is left of the range, if anything. Go on with that: a scan from the old start steps over every row
 *   that was deleted so far, so that each slice would hold the thread longer than the one before.
 */
export function deleteSlice(
  engine: Engine,
  range: Range,
  sliceRows: number,
  batch: Batch,
): Range | undefined {
  const { rows, finished } = engine.scan(range, { limit: sliceRows, maxBytes: sliceBytes });
  for (let i = 0; i < rows.length; i += 2) batch.delete(range.family, rows[i] ?? new Uint8Array(0));
  const last = rows.at(-2);
  return finished || last === undefined ? undefined : { ...range, start: keyBehind(last) };
}
