import type { ArchiveIndex, Base, Gap, Span, TimeRange } from "./archive-index.ts";
import { liveSpans } from "./index-changes.ts";
import { needsSegment } from "./losses.ts";
import { DamageError, segmentNumberOf } from "./objects.ts";
import { Archive } from "./reader.ts";

const damageListedMax = 20;

export interface Checked {
  /** The times that remain restorable with the damage. */
  readonly ranges: readonly TimeRange[];
  readonly gaps: readonly Gap[];
  readonly keyspaces: readonly { readonly name: string; readonly ranges: readonly TimeRange[] }[];
  readonly bases: number;
  readonly segments: number;
  readonly transactions: number;
  readonly damaged: number;
  /** The descriptions of the first `damageListedMax` damaged objects. */
  readonly damage: readonly string[];
  /** The damaged objects that an archiver has recorded, and made up for with new bases. */
  readonly lost: number;
  /** The only keyspace of a partial archive. */
  readonly keyspace: string | undefined;
}

/**
 * Reads every object that the index names. If an archiver has meanwhile pruned some of them, the check starts
 * over, so that they do not count as damage.
 * @param onObject - called after each base and each segment
 * @throws StoreError
 */
export async function checkArchive(first: Archive, onObject: () => void = () => {}): Promise<Checked> {
  for (let archive = first; ;) {
    const checked = await checkOnce(archive, onObject);
    if (checked.damaged === 0) return checked;
    const later = new Archive(archive.store, archive.marker);
    await later.refresh();
    if (later.index.startMicros <= archive.index.startMicros || archive !== first) return checked;
    archive = later;
  }
}

async function checkOnce(archive: Archive, onObject: () => void): Promise<Checked> {
  const counts = { bases: 0, segments: 0, transactions: 0, damaged: 0, lost: 0 };
  const damage: string[] = [];
  const note = (error: unknown): void => {
    if (!(error instanceof DamageError)) throw error;
    if (isMadeUpFor(archive.index, error.object)) counts.lost += 1;
    else if (++counts.damaged <= damageListedMax) damage.push(`${error.object} ${error.why}`);
  };
  if (archive.tailDamage !== undefined) note(archive.tailDamage);
  const { spans } = archive.index;
  for (const span of spans) {
    for (const base of span.bases) await readBase(archive, span, base).catch(note).then(onObject);
    counts.bases += span.bases.length;
  }
  for await (const found of archive.checkSegments()) {
    counts.segments += 1;
    onObject();
    if (found instanceof DamageError) note(found);
    else counts.transactions += found.length;
  }
  const names = [...new Set(spans.map(({ keyspace }) => keyspace.name))].sort();
  const keyspaces = names.map((name) => ({ name, ranges: archive.restorableRanges(name) }));
  const { keyspace } = archive.marker;
  return { ranges: archive.restorableRanges(), gaps: archive.gaps(), keyspaces, ...counts, damage, keyspace };
}

/** Whether the index no longer counts on the object, and every keyspace has a base without a cut (R94). */
function isMadeUpFor(index: ArchiveIndex, object: string): boolean {
  const hasWholeBase = ({ bases }: Span): boolean => bases.some(({ cut }) => cut === undefined);
  if (index.loss === undefined || !liveSpans(index).every(hasWholeBase)) return false;
  const segment = segmentNumberOf(object);
  const needs = (base: Base): boolean =>
    segment === undefined
      ? object.startsWith(`bases/${base.name}/`) && base.cut?.untilMicros !== 0
      : needsSegment(base, segment);
  return !index.spans.some(({ bases }) => bases.some(needs));
}

async function readBase(archive: Archive, span: Span, base: Base): Promise<void> {
  for await (const _ of archive.baseLines(await archive.planBase(span, base)));
}
