/** The changes that a follower makes to the index. A function that changes nothing returns its input. @module */
import { type ArchiveIndex, type Base, type KeyspaceFacts, rangesOf, type Span } from "./archive-index.ts";

export function liveSpans({ spans }: ArchiveIndex): readonly Span[] {
  return spans.filter(({ end }) => end === undefined);
}

/** @param afterMicros - the end of the archive, up to which the keyspace is absent or in another span */
export function startSpan(
  index: ArchiveIndex,
  keyspace: KeyspaceFacts,
  cause: Span["cause"],
  afterMicros: number,
): ArchiveIndex {
  const id = index.lastSpan + 1;
  return { ...index, lastSpan: id, spans: [...index.spans, { id, keyspace, cause, afterMicros, bases: [] }] };
}

export function changeSpan(index: ArchiveIndex, id: number, change: Partial<Span>): ArchiveIndex {
  return { ...index, spans: index.spans.map((span) => (span.id === id ? { ...span, ...change } : span)) };
}

export function addBase(index: ArchiveIndex, id: number, base: Base): ArchiveIndex {
  const bases = index.spans.find((span) => span.id === id)?.bases ?? [];
  return changeSpan(index, id, { bases: [...bases, base] });
}

/**
 * Drops the bases and spans that only times before `keptMicros` need. The latest restorable time is always
 * kept, however old it is (R80).
 * @param untilMicros - the end of the archive
 * @param neededSegment - the first segment that a base in progress needs, or else the next one
 */
export function prune(
  index: ArchiveIndex,
  {
    untilMicros,
    keptMicros,
    neededSegment,
  }: Readonly<Record<"untilMicros" | "keptMicros" | "neededSegment", number>>,
): ArchiveIndex {
  const isDue = ({ end, bases }: Span, micros: number): boolean =>
    (end?.goneMicros ?? micros) < micros || (bases[1]?.timeMicros ?? micros + 1) <= micros;
  if (!index.spans.some((span) => isDue(span, keptMicros))) return index;
  const startMicros = Math.min(keptMicros, rangesOf({ index, untilMicros }).at(-1)?.toMicros ?? 0);
  if (startMicros < index.startMicros || !index.spans.some((span) => isDue(span, startMicros))) return index;
  const spans = index.spans
    .filter(({ end }) => end === undefined || end.goneMicros >= startMicros)
    .map((span) => {
      const first = span.bases.findLastIndex(({ timeMicros }) => timeMicros <= startMicros);
      return { ...span, bases: span.bases.slice(Math.max(0, first)) };
    });
  const firstSegment = spans.reduce(
    (min, { bases }) => Math.min(min, bases[0]?.segment ?? min),
    neededSegment,
  );
  const unseen = index.unseen.filter(({ toMicros }) => toMicros >= startMicros);
  return { ...index, startMicros, firstSegment, spans, unseen };
}
