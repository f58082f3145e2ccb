import { compareBytes, type GroupId, keyAfter, noBytes } from "#proto";
import { invariant } from "#runtime";
import type { Batch, Engine, Range } from "#storage";
import { containsRow, disjoint, subtract } from "../io/ranges.ts";
import { deleteSlice, type Slice, sliceBytes } from "../io/slices.ts";
import { appliedRow, appliedValue, splitsRow, splitsValue } from "../log/rows.ts";
import { installMarkerRow, stagingRow } from "./rows.ts";
import { decodeBlock, decodeMarker, type InstallMarker, type RowBlock } from "./wire.ts";

interface Progress {
  /** The ranges that may still have rows of the old state. */
  readonly old: readonly Range[];
  /** The number of staged chunks that have been read. */
  readonly chunks: number;
  /** The rows of the last one that are not installed yet. */
  readonly rest: RowBlock | undefined;
}

/**
 * Returns the slices of an install (R13). They replace the old rows by the staged ones, delete the old rows
 * beyond those, and finally write the applied state and delete the marker. The marker and the staged chunks
 * are kept until then, so that the install can restart after a crash.
 */
export function installer(
  engine: Engine,
  group: GroupId,
  sliceRows: number,
  write: (batch: Batch) => void,
): Slice {
  const stored = engine.get("meta", installMarkerRow(group));
  invariant(stored !== undefined, `group ${group}: install marker is missing`);
  const marker = decodeMarker(stored);
  const old = disjoint(marker.ranges).flatMap((range) => subtract(range, marker.ingested));
  let progress: Progress = { old, chunks: 0, rest: undefined };

  /** @returns undefined if `batch` is the last */
  const fill = (batch: Batch): Progress | undefined => {
    if (progress.rest === undefined && progress.chunks < marker.chunks) {
      const body = engine.get("meta", stagingRow(group, progress.chunks));
      invariant(body !== undefined, `group ${group}: staged chunk ${progress.chunks} is missing`);
      // A staged chunk never changes, so it stays decoded even if this attempt misses.
      progress = { ...progress, chunks: progress.chunks + 1, rest: decodeBlock(body) };
    }
    if (progress.rest !== undefined) return replaceSlice(engine, progress.rest, progress, sliceRows, batch);
    const [range, ...others] = progress.old;
    if (range === undefined) return void complete(group, marker, batch);
    const left = deleteSlice(engine, range, sliceRows, batch);
    return { ...progress, old: left === undefined ? others : [left, ...others] };
  };

  return () => {
    const batch = engine.batch();
    const next = fill(batch);
    return () => {
      if (batch.size > 0) write(batch);
      progress = next ?? progress;
      return next !== undefined;
    };
  };
}

/** Installs the next rows of a block, up to the end of one page of old rows. */
function replaceSlice(
  engine: Engine,
  { family, rows }: RowBlock,
  { old, chunks }: Progress,
  sliceRows: number,
  batch: Batch,
): Progress {
  const isOld = (key: Uint8Array): boolean => containsRow(old, family, key);
  const after = (installed: number, left: readonly Range[]): Progress => ({
    old: left,
    chunks,
    rest: installed === rows.length ? undefined : { family, rows: rows.slice(installed) },
  });
  const [first] = rows;
  const range = first && old.find((candidate) => containsRow([candidate], family, first));
  if (range === undefined) {
    const added = leading(rows, (key) => !isOld(key));
    writeDifference({ family, rows: added }, [], batch);
    return after(added.length, old);
  }
  const inRange = leading(rows, (key) => containsRow([range], family, key));
  const end = keyAfter(inRange.at(-2) ?? noBytes);
  const page = engine.scan({ ...range, end }, { limit: sliceRows, maxBytes: sliceBytes });
  const covered = { ...range, end: page.finished ? end : keyAfter(page.rows.at(-2) ?? noBytes) };
  const wanted = leading(inRange, (key) => compareBytes(key, covered.end) < 0);
  writeDifference({ family, rows: wanted }, page.rows, batch);
  return after(
    wanted.length,
    old.flatMap((part) => subtract(part, [covered])),
  );
}

/** The first rows whose keys ascend and pass `test`. */
function leading(rows: readonly Uint8Array[], test: (key: Uint8Array) => boolean): readonly Uint8Array[] {
  for (let at = 0; at < rows.length; at += 2) {
    const key = rows[at] ?? noBytes;
    const ascends = at === 0 || compareBytes(rows[at - 2] ?? noBytes, key) < 0;
    if (!ascends || !test(key)) return rows.slice(0, at);
  }
  return rows;
}

/** Adds the changes that turn the rows `stored` into the rows `wanted`. Both ascend. */
function writeDifference(wanted: RowBlock, stored: readonly Uint8Array[], batch: Batch): void {
  const { family, rows } = wanted;
  let next = 0;
  const isNext = (offset: number, field: Uint8Array): boolean =>
    next < stored.length && Buffer.compare(stored[next + offset] ?? noBytes, field) === 0;
  for (let at = 0; at < rows.length; at += 2) {
    const key = rows[at] ?? noBytes;
    const value = rows[at + 1] ?? noBytes;
    for (; next < stored.length && compareBytes(stored[next] ?? noBytes, key) < 0; next += 2)
      batch.delete(family, stored[next] ?? noBytes);
    const exists = isNext(0, key);
    if (!exists || !isNext(1, value)) batch.put(family, key, value);
    if (exists) next += 2;
  }
  for (; next < stored.length; next += 2) batch.delete(family, stored[next] ?? noBytes);
}

function complete(group: GroupId, { meta, splits, chunks }: InstallMarker, batch: Batch): void {
  batch.put("meta", appliedRow(group), appliedValue(meta));
  if (splits !== undefined) batch.put("meta", splitsRow(group), splitsValue(splits));
  batch.delete("meta", installMarkerRow(group));
  for (let i = 0; i < chunks; i++) batch.delete("meta", stagingRow(group, i));
}
