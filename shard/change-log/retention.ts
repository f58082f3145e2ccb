import { encode, FieldReader, type GroupId, type KeepHistory, type KeyRange, type Position } from "#proto";
import type { Engine } from "#storage";
import { loadPart, type RowWriter, stateParts, stateRow } from "../store/state-rows.ts";

/** The shard's range after revision `from`, until the next span. */
export interface Span extends KeyRange {
  readonly from: number;
}

/** A shard merged into this one. A watcher that has its changes up to `last` continues after `at`. */
export interface MergedSource {
  readonly group: GroupId;
  readonly last: number;
  readonly at: number;
}

/** The replicated state of a shard's history (R38). Times and revisions are in µs of the shard's clock. */
export interface Retention {
  /** Retention lapses when the clock passes this time. */
  readonly untilMicros: number;
  readonly keepMicros: number;
  readonly keepBytes: number;
  /** Sorted by `from` and never empty. The history starts after the first span's `from`. */
  readonly spans: readonly Span[];
  /** The parent shard, which has the history up to the split at `at`. */
  readonly origin?: { readonly group: GroupId; readonly at: number };
  readonly joined: readonly MergedSource[];
  /** Set if the log is *timed*: after this revision it has touches, and the commit of each change (R79). */
  readonly timedFrom?: number;
}

/** The longest time that a long poll waits. */
export const waitMsMax = 60_000;
/** Added to twice the retention time, so that returned positions stay valid and extensions are rare. */
const spareMicros = 4_000 * waitMsMax;
const spansMax = 256;
const joinedMax = 64;

/**
 * Whether retention must be started or extended. A position that is returned now, or after a long poll, must
 * stay valid for the whole retention time.
 */
export function isExtensionDue(
  retention: Retention | undefined,
  wanted: KeepHistory,
  nowMicros: number,
): boolean {
  if (retention === undefined || (wanted.isTimed === true && retention.timedFrom === undefined)) return true;
  const isOther = retention.keepMicros !== 1000 * wanted.keepMs || retention.keepBytes !== wanted.keepBytes;
  return isOther || retention.untilMicros < nowMicros + retention.keepMicros + 1000 * waitMsMax;
}

/**
 * Starts or extends retention. A timed log stays timed until its retention lapses.
 * @param before - undefined if nothing is retained
 */
export function extended(
  before: Retention | undefined,
  { keepMs, keepBytes, isTimed }: KeepHistory,
  { start, end }: KeyRange,
  clockMicros: number,
): Retention {
  const keepMicros = 1000 * keepMs;
  const times = { untilMicros: clockMicros + 2 * keepMicros + spareMicros, keepMicros, keepBytes };
  const timed = timedIf(isTimed === true, clockMicros);
  if (before === undefined)
    return { ...timed, ...times, spans: [{ from: clockMicros, start, end }], joined: [] };
  return pruned({ ...timed, ...before, ...times }, clockMicros);
}

function timedIf(isTimed: boolean, timedFrom: number): Pick<Retention, "timedFrom"> {
  return isTimed ? { timedFrom } : {};
}

/** Records that the shard has a new range after `clockMicros`. */
export function withRange(retention: Retention, { start, end }: KeyRange, clockMicros: number): Retention {
  return pruned(
    { ...retention, spans: [...retention.spans, { from: clockMicros, start, end }] },
    clockMicros,
  );
}

/** The state of a split's child, whose history continues its parent's. */
export function childRetention(
  { untilMicros, keepMicros, keepBytes, timedFrom }: Retention,
  parent: GroupId,
  { start, end }: KeyRange,
  clockMicros: number,
): Retention {
  const spans = [{ from: clockMicros, start, end }];
  const origin = { group: parent, at: clockMicros };
  const timed = timedIf(timedFrom !== undefined, clockMicros);
  return { untilMicros, keepMicros, keepBytes, spans, origin, joined: [], ...timed };
}

/** The state after a merge at `clockMicros`. The changes of `source` end at `last`. */
export function mergedRetention(
  target: Retention | undefined,
  source: { readonly group: GroupId; readonly retention: Retention | undefined; readonly last: number },
  range: KeyRange,
  clockMicros: number,
): Retention | undefined {
  const { group, retention, last } = source;
  if (retention === undefined) return target && withRange(target, range, clockMicros);
  const { untilMicros, keepMicros, keepBytes } = retention;
  const known = target ?? { untilMicros, keepMicros, keepBytes, spans: [], joined: [] };
  const joined = [...known.joined, { group, last, at: clockMicros }];
  const longest = Math.max(known.untilMicros, untilMicros);
  const timed = timedIf(retention.timedFrom !== undefined, clockMicros);
  return withRange({ ...timed, ...known, untilMicros: longest, joined }, range, clockMicros);
}

/** Drops the spans, origin and merged sources that no valid position can refer to. */
function pruned(retention: Retention, clockMicros: number): Retention {
  const oldest = clockMicros - retention.keepMicros;
  const { spans, joined, origin, ...rest } = retention;
  const firstAt = Math.max(
    spans.findLastIndex(({ from }) => from <= oldest),
    spans.length - spansMax,
    0,
  );
  return {
    ...rest,
    spans: spans.slice(firstAt),
    ...(origin === undefined || firstAt > 0 || origin.at < oldest ? {} : { origin }),
    joined: joined.filter(({ at }) => at >= oldest).slice(-joinedMax),
  };
}

/**
 * Translates a watcher's position into the revision of this shard after which it continues. Returns undefined
 * if the watcher lacks changes that this shard does not have.
 */
export function revisionAt(
  { joined, origin }: Retention,
  group: GroupId,
  { revision, of }: Position,
): number | undefined {
  if (of === undefined || of === group) return revision;
  // Check this before `joined`: the parent may have been merged back, but held none of this shard's keys
  // after the split.
  if (origin?.group === of && revision <= origin.at) return revision;
  const other = joined.findLast((known) => known.group === of);
  if (other !== undefined) return revision >= other.last ? other.at : undefined;
  // The parent has the changes up to the split.
  return origin?.group === of ? Math.min(revision, origin.at) : undefined;
}

const format = 1;

export function putRetention(tx: RowWriter, group: GroupId, retention: Retention): void {
  tx.put("meta", stateRow(group, stateParts.changeLog), encode([format, ...retentionFields(retention)]));
}

export function retentionFields(t: Retention): readonly unknown[] {
  return [
    t.untilMicros,
    t.keepMicros,
    t.keepBytes,
    t.spans.map(({ from, start, end }) => [from, start, end]),
    t.origin === undefined ? null : [t.origin.group, t.origin.at],
    t.joined.map(({ group: other, last, at }) => [other, last, at]),
    ...(t.timedFrom === undefined ? [] : [t.timedFrom]),
  ];
}

/** @throws ProtocolError */
export function loadRetention(engine: Engine, group: GroupId): Retention | undefined {
  const f = loadPart(engine, group, stateParts.changeLog);
  return f && readRetention(f);
}

/** @throws ProtocolError */
export function readRetention(f: FieldReader): Retention {
  const times = { untilMicros: f.integer(), keepMicros: f.integer(), keepBytes: f.integer() };
  const spans = f.list((value) => {
    const r = new FieldReader(value, "history span");
    return { from: r.integer(), start: r.bytes().slice(), end: r.bytes().slice() };
  });
  const origin = f.optional((o) => {
    const r = new FieldReader(o.any(), "history origin");
    return { group: r.integer(1), at: r.integer() };
  });
  const joined = f.list((value) => {
    const r = new FieldReader(value, "merged shard");
    return { group: r.integer(1), last: r.integer(), at: r.integer() };
  });
  const timed = f.optional((r) => ({ timedFrom: r.integer() }));
  return { ...times, spans, ...(origin === undefined ? {} : { origin }), joined, ...timed };
}
