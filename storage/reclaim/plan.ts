/**
 * Decides which ranges are worth a compaction, and divides them into slices that fit the disk.
 * @module
 */
import { noBytes } from "#proto";
import { type Engine, type Family, families, type Range } from "../contract/engine.ts";
import { freeSpaceLevelOf, lowSpaceThresholdBytes, reservedBytes } from "../limits/free-space.ts";
import { writeBufferBytesFor } from "../limits/memory-plan.ts";
import type { ReclaimLimits } from "../limits/reclaim.ts";
import { rangeOf, type Span, spanOf } from "../rows/spans.ts";
import { boundBytesMax, type Garbage, sumOf } from "./garbage-map.ts";

type Sizes = Pick<Engine, "maintenance" | "diskSpace">;

/** A compaction may rewrite this many live bytes per byte that it frees: its write amplification. */
const livePerGarbage = 2;
/** The same bounds for what it rewrites outside its range: tables at the ends of the range, and blobs. */
const familyPerGarbage = 16;
const blobsPerGarbage = 8;
/** The output of a compaction is estimated from a sample, so it may be this much larger. */
const estimateMargin = 1.1;
/** A mass deletion removes this share of a family within an interval, and this many `garbageBytesMax`. */
const drainingShare = 0.05;
const drainingGarbages = 5;

export function liveBytes(engine: Sizes, only: readonly Family[] = families): number {
  return only.reduce((sum, family) => sum + engine.maintenance.sampledBytes({ family, start: noBytes }), 0);
}

/**
 * A compaction moves all blobs that its tables refer to, and one table can refer to gigabytes of them. Any
 * compaction is therefore assumed to move all blobs of the family.
 */
function liveBlobBytes(engine: Sizes, family: Family): number {
  const { total, garbage } = engine.maintenance.blobBytes(family);
  return Math.min(total - garbage, liveBytes(engine, [family]));
}

/**
 * Returns the first run of spans whose garbage pays for rewriting the live rows among them. It prefers a run
 * for which the disk has space, so that a larger run does not hold up an emptied range inside it.
 */
export function chooseSpan(
  engine: Sizes,
  family: Family,
  spans: readonly Garbage[],
  limits: ReclaimLimits,
): Span | undefined {
  const { garbageBytesMin, garbageBytesMax } = limits;
  const bytesMin = Math.max(
    garbageBytesMin,
    Math.min(garbageBytesMax, liveBytes(engine, [family]) / familyPerGarbage),
    liveBlobBytes(engine, family) / blobsPerGarbage,
  );
  const search = (run: readonly Garbage[], mustFit: boolean): Span | undefined => {
    const first = run[0];
    const last = run.at(-1);
    const bytes = sumOf(run);
    if (first === undefined || last === undefined || bytes < bytesMin) return undefined;
    const span = { start: first.start, end: last.end };
    const range = rangeOf(family, span);
    const pays = engine.maintenance.sampledBytes(range) <= livePerGarbage * bytes;
    if (pays && (!mustFit || firstSlice(engine, range, limits).missingBytes === 0)) return span;
    const half = run.length >> 1;
    return half === 0 ? undefined : (search(run.slice(0, half), mustFit) ?? search(run.slice(half), mustFit));
  };
  return search(spans, true) ?? search(spans, false);
}

/**
 * Whether blob files are worth a compaction of the whole family. A blob file holds values in write order, so
 * compacting a range can leave its garbage in files that other ranges still refer to.
 */
export function hasBlobGarbage(engine: Sizes, family: Family, limits: ReclaimLimits): boolean {
  const { total, garbage } = engine.maintenance.blobBytes(family);
  return garbage >= limits.garbageBytesMax && total - garbage <= livePerGarbage * garbage;
}

/**
 * Whether a mass deletion is in progress. A compaction would then take the cores from requests, to rewrite
 * rows that are about to be deleted. A disk that is getting full does not wait.
 * @param liveBytesBefore - one interval ago
 */
export function isDraining(
  engine: Sizes,
  family: Family,
  liveBytesBefore: number,
  limits: ReclaimLimits,
): boolean {
  const bytes = liveBytes(engine, [family]);
  const lostBytesMin = Math.max(drainingShare * liveBytesBefore, drainingGarbages * limits.garbageBytesMax);
  if (bytes <= limits.garbageBytesMax || liveBytesBefore - bytes < lostBytesMin) return false;
  const { freeBytes, totalBytes, marginBytes } = engine.diskSpace();
  return freeBytes > 2 * lowSpaceThresholdBytes(totalBytes, marginBytes);
}

export interface Slice {
  readonly range: Range;
  /** What follows the slice; undefined if it is the last. */
  readonly rest: Range | undefined;
  readonly liveBytes: number;
  /** The free space that the disk lacks for it, or 0. A compaction that fills it stops the node (R8). */
  readonly missingBytes: number;
}

/** Returns the first part of `range` that one call of `Maintenance.compact` should cover. */
export function firstSlice(engine: Sizes, range: Range, limits: ReclaimLimits): Slice {
  const { family } = range;
  const { freeBytes, totalBytes, marginBytes = 0 } = engine.diskSpace();
  const lowBytes = lowSpaceThresholdBytes(totalBytes);
  const blobBytes = liveBlobBytes(engine, family);
  // A slice that is smaller than the blobs would move the same blobs again.
  const bytesMax = Math.max(
    Math.min(limits.sliceBytes, (freeBytes - lowBytes) / 4),
    limits.garbageBytesMax,
    2 * blobBytes,
  );
  const whole = spanOf(range);
  const { sampledBytes } = engine.maintenance;
  const end = sliceEnd(whole, bytesMax, (to) => sampledBytes(rangeOf(family, { ...whole, end: to })));
  const slice = rangeOf(family, { ...whole, end });
  const bytes = sampledBytes(slice);
  // Old files are deleted only after the new ones are complete. Half a slice covers the write buffers and the
  // range's ends. A small family needs less, so that trimmed key history leaves a disk that live data fills.
  const storeBytes = liveBytes(engine);
  const familyBytes = liveBytes(engine, [family]) + writeBufferBytesFor(storeBytes, Number.POSITIVE_INFINITY);
  const writtenBytes = Math.min(storeBytes, familyBytes, bytes + blobBytes + limits.sliceBytes / 2);
  // The margin exists for compactions. A larger slice must not make the disk low, but may run if it is low
  // already, because nothing else would make it writable again.
  const lowWithMarginBytes = lowSpaceThresholdBytes(totalBytes, marginBytes);
  const isLow = freeSpaceLevelOf({ freeBytes, totalBytes, marginBytes }, "low") !== "enough";
  const thresholdBytes = writtenBytes > marginBytes && !isLow ? lowWithMarginBytes : lowBytes;
  // A disk that is already low must get space back. An emptied range may therefore use all but the reserve,
  // and a store that is almost empty may use that too (R36).
  const isEmptied = sampledBytes(range) <= limits.garbageBytesMin;
  const keptBytes = isEmptied ? reservedBytes(totalBytes) : thresholdBytes;
  const spareBytes = Math.max(
    4 * limits.garbageBytesMin,
    writtenBytes <= limits.garbageBytesMax ? 0 : keptBytes,
  );
  return {
    range: slice,
    rest: end === whole.end ? undefined : rangeOf(family, { ...whole, start: end }),
    liveBytes: bytes,
    missingBytes: Math.max(0, Math.ceil(writtenBytes * estimateMargin + spareBytes - freeBytes)),
  };
}

/** Searches, byte by byte, for a key before which the span has between half of `bytesMax` and all of it. */
function sliceEnd(span: Span, bytesMax: number, bytesBefore: (end: string) => number): string {
  if (bytesBefore(span.end) <= bytesMax) return span.end;
  const sizeAt = (key: string): number => {
    if (key <= span.start) return 0;
    return key < span.end ? bytesBefore(key) : Number.POSITIVE_INFINITY;
  };
  let key = "";
  while (key.length < boundBytesMax && sizeAt(key) < bytesMax / 2) {
    let byte = 0;
    for (let bit = 128; bit > 0; bit >>= 1)
      if (sizeAt(key + String.fromCharCode(byte + bit)) <= bytesMax) byte += bit;
    key += String.fromCharCode(byte);
  }
  if (sizeAt(key) > 0 && key < span.end) return key;
  // The rows share a longer prefix, so they stay together.
  return span.end;
}
