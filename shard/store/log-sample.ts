/**
 * Estimates how the bytes of a version log are spread over its keys, for the choice of boundaries.
 * @module
 */
import type { Engine, Range } from "#storage";
import { recordsOf } from "./log-blocks.ts";
import type { Section } from "./log-section.ts";
import type { VersionLog } from "./version-log.ts";

/** The periods of about equal bytes into which a log is divided. */
const periods = 48;
/** What is read of each period. A log that fits into all of them is read whole. */
const periodLimits = { limit: 2, maxBytes: 4 * 1024 };

export interface KeySize {
  /** A view. */
  readonly key: Uint8Array;
  readonly bytes: number;
}

/**
 * Some records in no order, each with the bytes of the log that it stands for.
 * @throws ProtocolError
 */
export function sampleLog(engine: Engine, { sections }: VersionLog): KeySize[] {
  const sectionBytes = sections.map((section) => engine.approximateSize(section.blocks()).bytes);
  const totalBytes = sectionBytes.reduce((sum, bytes) => sum + bytes, 0);
  const periodBytes = Math.max(totalBytes / periods, periodLimits.maxBytes);
  return sections.flatMap((section, at) => [
    ...sampleSection(engine, section, sectionBytes[at] ?? 0, periodBytes),
    ...section.openRecords().map(({ key, bytes }) => ({ key, bytes: bytes.length })),
  ]);
}

function sampleSection(
  engine: Engine,
  section: Section,
  sectionBytes: number,
  periodBytes: number,
): KeySize[] {
  const count = Math.ceil(sectionBytes / periodBytes);
  if (count === 0) return [];
  if (periodBytes === periodLimits.maxBytes) {
    const limits = { limit: count * periods, maxBytes: 2 * count * periodBytes };
    return weighted(readSizes(engine, section.blocks(), limits), sectionBytes);
  }
  const sizes = periodsOf(engine, section, section.oldestRevision, section.lastRevision, periodBytes).flatMap(
    (range) =>
      weighted(readSizes(engine, range, periodLimits), Math.max(1, engine.maintenance.sampledBytes(range))),
  );
  return weighted(sizes, sectionBytes);
}

/** Bisects the revisions by the store's size sample, because writes come in bursts. That needs no I/O. */
function periodsOf(
  engine: Engine,
  section: Section,
  first: number,
  last: number,
  periodBytes: number,
): Range[] {
  const range = section.blocks(first, last);
  if (first === last || engine.maintenance.sampledBytes(range) <= periodBytes) return [range];
  const middle = Math.floor((first + last) / 2);
  const halves = [
    [first, middle],
    [middle + 1, last],
  ] as const;
  return halves
    .filter(([from, to]) => engine.maintenance.sampledBytes(section.blocks(from, to)) > 0)
    .flatMap(([from, to]) => periodsOf(engine, section, from, to, periodBytes));
}

function readSizes(engine: Engine, range: Range, limits: typeof periodLimits): KeySize[] {
  const blocks = engine.scan(range, limits).rows.filter((_, at) => at % 2 === 1);
  return blocks.flatMap(recordsOf).map(({ key, bytes }) => ({ key, bytes: bytes.length }));
}

/** Scales the sizes so that they add up to `totalBytes`. */
function weighted(sizes: readonly KeySize[], totalBytes: number): KeySize[] {
  const scale = totalBytes / sizes.reduce((sum, { bytes }) => sum + bytes, 0);
  return sizes.map(({ key, bytes }) => ({ key, bytes: bytes * scale }));
}
