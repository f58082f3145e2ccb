import { keyAfter } from "#proto";
import type { Clock } from "#runtime";
import { type Batch, type Engine, type Range, whenFetched } from "#storage";
import type { FailStop } from "./fail-stop.ts";
import type { Writer } from "./writer.ts";

/** Pause after a slice, as a multiple of its duration. Background work uses at most 25 % of the thread. */
const pauseFactor = 3;
export const pauseMsMin = 1;
/** The pause of work that the store has no room for (R102). */
export const heldMs = 50;
/** The most that one slice reads of the rows that it deletes or replaces. */
export const sliceBytes: number = 1024 * 1024;

/** Reads what one slice needs, without effect. Its result does the work, and returns whether more remains. */
export type Slice = () => () => boolean;

interface SliceParts {
  readonly engine: Pick<Engine, "fetches">;
  readonly writer: Pick<Writer, "holdsBackground">;
  readonly clock: Clock;
  readonly failStop: Pick<FailStop, "guarded">;
}

/**
 * Runs background work in slices: the first as soon as its rows are in memory (R101), and each later one
 * after a pause in proportion to the duration of the previous slice (R13).
 */
export function inSlices(parts: SliceParts, slice: Slice): void {
  const { engine, clock, failStop } = parts;
  const continueAfter = (ms: number): void =>
    void clock.after(ms, () => failStop.guarded(() => inSlices(parts, slice)));
  if (parts.writer.holdsBackground) return continueAfter(heldMs);
  let startMs = 0;
  const read = (): ReturnType<Slice> => {
    startMs = clock.nowMs();
    return slice();
  };
  whenFetched(engine.fetches, "slices", read, (work) =>
    failStop.guarded(() => {
      if (work()) continueAfter(Math.max(pauseMsMin, (clock.nowMs() - startMs) * pauseFactor));
    }),
  );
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
  batch: Pick<Batch, "delete">,
): Range | undefined {
  const { rows, finished } = engine.scan(range, { limit: sliceRows, maxBytes: sliceBytes });
  for (let i = 0; i < rows.length; i += 2) batch.delete(range.family, rows[i] ?? new Uint8Array(0));
  const last = rows.at(-2);
  return finished || last === undefined ? undefined : { ...range, start: keyAfter(last) };
}
