/**
 * What a missing object takes from an archive, as a change of its index (R94).
 * @module
 */
import type { ArchiveIndex, Base, Cut } from "./archive-index.ts";
import { changeSpan, liveSpans, startSpan } from "./index-changes.ts";

/** A missing object. `detail` names it and says what is wrong with it. */
export type Loss = { readonly detail: string } & (
  | { readonly kind: "marker" }
  | { readonly kind: "base"; readonly base: string }
  /** @param reachedMicros - the end of the segment before it; 0 if that is unknown */
  | { readonly kind: "segment"; readonly segment: number; readonly reachedMicros: number }
);

/**
 * Cuts the bases that need the object. The result is always a new index, so the next segment repeats it: the
 * missing segment may have held the only copy.
 * @param untilMicros - the end of the archive
 */
export function recordLoss(index: ArchiveIndex, loss: Loss, untilMicros: number): ArchiveIndex {
  const spans = index.spans.map((span) => ({
    ...span,
    bases: span.bases.map((base) => {
      const cut = cutOf(base, loss);
      return cut === undefined ? base : { ...base, cut };
    }),
  }));
  return { ...index, spans, loss: { timeMicros: untilMicros, detail: loss.detail } };
}

function cutOf(base: Base, loss: Loss): Cut | undefined {
  if (loss.kind === "base" && loss.base === base.name) return { untilMicros: 0, segment: base.segment };
  if (loss.kind !== "segment" || !needsSegment(base, loss.segment)) return undefined;
  return { untilMicros: Math.max(loss.reachedMicros, base.afterMicros), segment: loss.segment };
}

export function needsSegment({ segment, cut }: Pick<Base, "segment" | "cut">, number: number): boolean {
  return segment <= number && number < (cut?.segment ?? Number.POSITIVE_INFINITY);
}

/**
 * Continues from an earlier index after the latest one was lost. The keyspaces may have changed in between,
 * so that period is a gap, and every keyspace gets a new span (R80).
 * @param knownMicros - the time up to which `index` is right
 * @param untilMicros - the end of the archive
 */
export function bridgeLostIndex(index: ArchiveIndex, knownMicros: number, untilMicros: number): ArchiveIndex {
  const unknown = { fromMicros: knownMicros + 1, toMicros: untilMicros };
  let next: ArchiveIndex = { ...index, unseen: [...index.unseen, unknown] };
  for (const { id, keyspace } of liveSpans(index)) {
    next = changeSpan(next, id, { end: { untilMicros: knownMicros, goneMicros: untilMicros } });
    next = startSpan(next, keyspace, "started", untilMicros);
  }
  return next;
}
