import { keyAfter } from "#proto";
import type { Clock } from "#runtime";
import type { Batch, Engine, Range } from "#storage";
import type { FailStop } from "./fail-stop.ts";

/** Pause after a slice, as a multiple of its duration. Background work uses at most 25 % of the thread. */
const pauseFactor = 3;
const pauseMsMin = 1;
/** The pause of work that the store has no room for (R102). */
const heldMs = 50;
/** Maximum bytes read by one deletion slice. */
const sliceBytes = 1024 * 1024;

/**
 * Runs background work in slices: the first immediately, and each later one after a pause in proportion to
 * the duration of the previous slice (R13).
 * @param slice - runs one slice and returns whether work remains, or `held` if it could not run
 */
export function inSlices(
  clock: Clock,
  failStop: Pick<FailStop, "guarded">,
  slice: () => boolean | "held",
): void {
  const startMs = clock.nowMs();
  const outcome = slice();
  if (outcome === false) return;
  const tookMs = clock.nowMs() - startMs;
  const pauseMs = outcome === "held" ? heldMs : Math.max(pauseMsMin, tookMs * pauseFactor);
  clock.after(pauseMs, () => failStop.guarded(() => inSlices(clock, failStop, slice)));
}

/**
 * Deletes one slice of rows from the start of a range.
 * @returns the rest of the range, if any. Continue from there: a scan from the original start has to skip
 * every deleted row, so each slice would block the thread for longer than the previous one.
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
  return finished || last === undefined ? undefined : { ...range, start: keyAfter(last) };
}
