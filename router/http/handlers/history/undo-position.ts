/**
 * The position of an undo, as the fields of its cursor.
 * @module
 */
import { FieldReader, ProtocolError, readTimeMicros } from "#proto";
import { type KeySummary, runEnds, type Span, type UndoPosition, undoPasses } from "#router/routing";

export function positionFields(at: UndoPosition): readonly unknown[] {
  const { start, linkedRange } = at;
  return [
    at.untilMicros,
    at.resolvedMicros,
    at.pass,
    start?.key,
    at.linkedKeys,
    linkedRange.start,
    linkedRange.end,
    spanFields(at.kept),
    at.hasGrown,
    at.surveys,
    at.linkedBytes,
    at.isDivided,
    at.hasRecords,
    at.hasBypassed,
    at.linkedUntilMicros,
    at.hasMatch,
    at.wholeMicros,
    start?.micros,
    start?.summary && summaryFields(start.summary),
  ];
}

/** @throws ProtocolError */
export function readPosition(f: FieldReader): UndoPosition {
  const { key, micros, summary, ...position } = {
    untilMicros: readTimeMicros(f),
    resolvedMicros: readTimeMicros(f),
    pass: f.choice(undoPasses),
    key: f.optional((r) => r.bytes()),
    linkedKeys: f.integer(),
    linkedRange: { start: f.bytes(), end: f.bytes() },
    kept: readSpans(f),
    hasGrown: f.boolean(),
    surveys: f.integer(),
    linkedBytes: f.integer(),
    isDivided: f.boolean(),
    hasRecords: f.boolean(),
    hasBypassed: f.boolean(),
    linkedUntilMicros: readTimeMicros(f),
    hasMatch: f.boolean(),
    wholeMicros: readTimeMicros(f),
    micros: f.optional(readTimeMicros),
    summary: readNested(f, readSummary),
  };
  return { ...position, start: key && { key, micros, summary } };
}

function summaryFields({ bypass, deletion, run, ...summary }: KeySummary): readonly unknown[] {
  return [
    summary.latestMicros,
    summary.laterChanges,
    summary.firstMicros,
    summary.isLinked,
    summary.isWrittenByUndo,
    summary.correction,
    spanFields(summary.excluded),
    spanFields(summary.earlier),
    bypass && [bypass.micros, bypass.isLatest],
    deletion && [deletion.rowMicros, deletion.micros],
    run && [run.firstMicros, run.lastMicros, run.extent, spanFields(run.transactions), run.end],
  ];
}

function readSummary(f: FieldReader): KeySummary {
  return {
    latestMicros: readTimeMicros(f),
    laterChanges: f.integer(),
    firstMicros: f.optional(readTimeMicros),
    isLinked: f.boolean(),
    isWrittenByUndo: f.boolean(),
    correction: f.optional((r) => r.choice(["restored", "deleted"] as const)),
    excluded: readSpans(f),
    earlier: readSpans(f),
    bypass: readNested(f, (r) => ({ micros: readTimeMicros(r), isLatest: r.boolean() })),
    deletion: readNested(f, (r) => ({ rowMicros: readTimeMicros(r), micros: readTimeMicros(r) })),
    run: readNested(f, (r) => ({
      firstMicros: readTimeMicros(r),
      lastMicros: readTimeMicros(r),
      extent: r.integer(),
      transactions: readSpans(r),
      end: r.optional((last) => last.choice(runEnds)),
    })),
  };
}

function readNested<T>(f: FieldReader, read: (fields: FieldReader) => T): T | undefined {
  return f.optional((r) => read(new FieldReader(r.any(), "cursor")));
}

/** Spans are written as the differences of their bounds, which are small numbers. */
function spanFields(spans: readonly Span[]): number[] {
  const bounds = spans.flat();
  return bounds.map((micros, i) => micros - (bounds[i - 1] ?? 0));
}

function readSpans(f: FieldReader): Span[] {
  let micros = 0;
  const bounds = f.list((step) => {
    if (typeof step !== "number" || !(step >= 0)) throw new ProtocolError("cursor: invalid span");
    micros += step;
    return micros;
  });
  return bounds.flatMap((last, i) => (i % 2 === 0 ? [] : [[bounds[i - 1] ?? last, last] as const]));
}
