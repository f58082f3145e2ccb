import { compareBytes, encode, FieldReader, type GroupId, type KeepHistory, type Position } from "#proto";
import type { Engine } from "#storage";
import { loadPart, type RowWriter, stateParts, stateRow } from "../store/state-rows.ts";

/** Encoded keys; an empty `end` is open. */
export interface KeyRange {
  readonly start: Uint8Array;
  readonly end: Uint8Array;
}

/** What the shard holds behind revision `from`, till the next one's. */
export interface Span extends KeyRange {
  readonly from: number;
}

/** A shard that has ended in this one: whoever knows all of it, up to `last`, goes on here behind `at`. */
export interface Joined {
  readonly group: GroupId;
  readonly last: number;
  readonly at: number;
}

/**
 * What a shard's entries say of its history, alike on every replica (R38). All in µs of the shard's clock, as revisions
 * are.
 */
export interface Terms {
  /** Once the clock is past it, nothing is kept any more. */
  readonly untilMicros: number;
  readonly keepMicros: number;
  readonly keepBytes: number;
  /** By `from`; never empty. History begins behind the first's. */
  readonly spans: readonly Span[];
  /** Where the history before that stands: with the shard that this one has split off from. */
  readonly origin?: { readonly group: GroupId; readonly at: number };
  readonly joined: readonly Joined[];
}

/** A question may wait so long for changes. */
export const waitMsMax = 60_000;
/** What is left beyond twice the window: told positions must last, and shards are not to be asked for it often. */
const spareMicros = 4_000 * waitMsMax;
const spansMax = 256;
const joinedMax = 64;

/**
 * Is it time for an entry that has the shard keep its changes (any longer)? A position that is told now, or when a
 * question has waited, must be good for the whole window.
 */
export function isKeepingDue(terms: Terms | undefined, wanted: KeepHistory, nowMicros: number): boolean {
  if (terms === undefined) return true;
  const isOther = terms.keepMicros !== 1000 * wanted.keepMs || terms.keepBytes !== wanted.keepBytes;
  return isOther || terms.untilMicros < nowMicros + terms.keepMicros + 1000 * waitMsMax;
}

/** From this entry on, or further on. @param before - undefined where nothing is kept */
export function keptOn(
  before: Terms | undefined,
  { keepMs, keepBytes }: KeepHistory,
  { start, end }: KeyRange,
  clockMicros: number,
): Terms {
  const keepMicros = 1000 * keepMs;
  const times = { untilMicros: clockMicros + 2 * keepMicros + spareMicros, keepMicros, keepBytes };
  if (before === undefined) return { ...times, spans: [{ from: clockMicros, start, end }], joined: [] };
  return pruned({ ...before, ...times }, clockMicros);
}

/** The shard has another range behind `clockMicros`. */
export function respanned(terms: Terms, { start, end }: KeyRange, clockMicros: number): Terms {
  return pruned({ ...terms, spans: [...terms.spans, { from: clockMicros, start, end }] }, clockMicros);
}

/** Of a shard that splits off: it goes on where its parent's stands. */
export function childTerms(
  { untilMicros, keepMicros, keepBytes }: Terms,
  parent: GroupId,
  { start, end }: KeyRange,
  clockMicros: number,
): Terms {
  const spans = [{ from: clockMicros, start, end }];
  const origin = { group: parent, at: clockMicros };
  return { untilMicros, keepMicros, keepBytes, spans, origin, joined: [] };
}

/** `source`, whose changes end at `last`, has ended in this shard, which has both ranges behind `clockMicros`. */
export function joinedTerms(
  target: Terms | undefined,
  source: { readonly group: GroupId; readonly terms: Terms | undefined; readonly last: number },
  range: KeyRange,
  clockMicros: number,
): Terms | undefined {
  const { group, terms, last } = source;
  if (terms === undefined) return target && respanned(target, range, clockMicros);
  const { untilMicros, keepMicros, keepBytes } = terms;
  const known = target ?? { untilMicros, keepMicros, keepBytes, spans: [], joined: [] };
  const joined = [...known.joined, { group, last, at: clockMicros }];
  const longest = Math.max(known.untilMicros, untilMicros);
  return respanned({ ...known, untilMicros: longest, joined }, range, clockMicros);
}

/** Without what no position can be asked about any more. */
function pruned(terms: Terms, clockMicros: number): Terms {
  const oldest = clockMicros - terms.keepMicros;
  const { spans, joined, origin, ...rest } = terms;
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
 * The revision behind which this shard's changes are new to who stands at `position`; undefined: what is missing stands
 * further back than it can tell.
 */
export function placeIn(
  { joined, origin }: Terms,
  group: GroupId,
  { revision, of }: Position,
): number | undefined {
  if (of === undefined || of === group) return revision;
  // The parent may have ended here too: of this shard's own keys it has told nothing since they parted.
  if (origin?.group === of && revision <= origin.at) return revision;
  const other = joined.findLast((known) => known.group === of);
  if (other !== undefined) return revision >= other.last ? other.at : undefined;
  // Of an earlier ancestor: what came between is the parent's to tell.
  return origin?.group === of ? Math.min(revision, origin.at) : undefined;
}

/** Does `range` hold all of `part`? */
export function covers(range: KeyRange, part: KeyRange): boolean {
  if (compareBytes(part.start, range.start) < 0) return false;
  return range.end.length === 0 || (part.end.length > 0 && compareBytes(part.end, range.end) <= 0);
}

const format = 1;

export function putTerms(tx: RowWriter, group: GroupId, t: Terms): void {
  const value = encode([
    format,
    t.untilMicros,
    t.keepMicros,
    t.keepBytes,
    t.spans.map(({ from, start, end }) => [from, start, end]),
    t.origin === undefined ? null : [t.origin.group, t.origin.at],
    t.joined.map(({ group: other, last, at }) => [other, last, at]),
  ]);
  tx.put("meta", stateRow(group, stateParts.history), value);
}

/** @throws ProtocolError */
export function loadTerms(engine: Engine, group: GroupId): Terms | undefined {
  const f = loadPart(engine, group, stateParts.history);
  if (f === undefined) return undefined;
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
  return { ...times, spans, ...(origin === undefined ? {} : { origin }), joined };
}
