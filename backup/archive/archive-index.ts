/**
 * The index of an archive, and the times that it makes restorable (R80). Times are commit times.
 * @module
 */
import { isName, type Partition } from "#proto";
import { asDocument } from "#proto/responses";
import { formatTime } from "#proto/times";
import { type Configuration, isConfiguration } from "../format/configuration.ts";
import { isCount, segmentOfBase } from "./objects.ts";

/** A dump of one keyspace. With the changes above `afterMicros` it gives any state from `timeMicros` on. */
export interface Base {
  /** The base's folder in `bases/`. */
  readonly name: string;
  /** No earlier segment has a change above `afterMicros`. */
  readonly segment: number;
  readonly afterMicros: number;
  readonly timeMicros: number;
  readonly keys: number;
  /** The stored size of the base's objects. */
  readonly bytes: number;
  /** The checksum of the base's manifest. */
  readonly sha256: string;
  /** The retention clock when the archive reached `timeMicros` (R114). Earlier releases omit it. */
  readonly recordedMicros?: number;
  /** Present after an archiver has found an object missing that the base needs. */
  readonly cut?: Cut;
}

/**
 * Limits what a base restores (R94). Reports and pruning heed it. A restore still tries such a base if it
 * has no other, and so can use an object that was put back.
 */
export interface Cut {
  /** The last time that the base restores; 0 if one of its own objects is missing. */
  readonly untilMicros: number;
  /** The first segment that the base no longer needs. */
  readonly segment: number;
}

/** What the cluster reports about a keyspace. The parts of a base have the rest of its shape. */
export interface KeyspaceFacts {
  readonly name: string;
  /**
   * The keyspace's id. It is never reused, so it distinguishes a re-created keyspace from its predecessor.
   */
  readonly id: number;
  readonly partition: Partition;
  /** The keyspace's tier; absent for `warm`. */
  readonly tier?: "cold" | "auto" | undefined;
  /** The length of the key history; 0 if it is off. */
  readonly historyMs: number;
}

const causes = {
  started: "the first base was not complete",
  created: "it was created, and its first base was not complete",
  compacted: "the cluster had dropped changes before they were archived",
  recovered: "the cluster was recovered",
} as const;

/** A period in which the segments have every change of one keyspace. */
export interface Span {
  /** The span's id, which is unique in the archive. */
  readonly id: number;
  readonly keyspace: KeyspaceFacts;
  readonly cause: keyof typeof causes;
  /** The state at any later time, up to `end.goneMicros`, includes this span's keyspace. */
  readonly afterMicros: number;
  readonly end?: {
    /** The changes are archived up to this time. */
    readonly untilMicros: number;
    /** After this time the keyspace is deleted, or belongs to another span. */
    readonly goneMicros: number;
    /** The retention clock when the archive passed `goneMicros` (R114). Earlier releases omit it. */
    readonly recordedMicros?: number;
  };
  /** The span's bases, oldest first. */
  readonly bases: readonly Base[];
}

/** A period that includes both its ends. */
export interface TimeRange {
  readonly fromMicros: number;
  readonly toMicros: number;
}

export interface Gap extends TimeRange {
  readonly reason: string;
}

export interface ArchiveIndex {
  /** The id of the source. It changes with a recovery. */
  readonly cluster: string;
  /** The highest keyspace id that the cluster had assigned. */
  readonly lastKeyspace: number;
  readonly lastSpan: number;
  /** Earlier times are pruned. */
  readonly startMicros: number;
  /** Earlier segments are pruned. */
  readonly firstSegment: number;
  readonly spans: readonly Span[];
  /** Periods that may include a keyspace that was created and deleted without being archived. */
  readonly unseen: readonly TimeRange[];
  /** The latest object that was found missing, and the time at which the archive ended then. */
  readonly loss?: { readonly timeMicros: number; readonly detail: string };
  /** The cluster's latest configuration, which a rebuild to any time uses. Earlier releases omit it. */
  readonly configuration?: Configuration;
}

export const emptyIndex: ArchiveIndex = {
  cluster: "",
  lastKeyspace: 0,
  lastSpan: 0,
  startMicros: 1,
  firstSegment: 1,
  spans: [],
  unseen: [],
};

/** What decides which times are restorable. */
export interface Coverage {
  readonly index: ArchiveIndex;
  /** The end of the last segment. */
  readonly untilMicros: number;
  /** The spans that are archived beyond that end. */
  readonly backlogs?: readonly { readonly span: number; readonly untilMicros: number }[] | undefined;
  /** The latest time that a base can serve, if damage limits it. */
  readonly limitOf?: (base: Base) => number;
}

/** The coverage without the times that the recorded losses have taken. */
export function recordedCoverage(index: ArchiveIndex, untilMicros: number): Coverage {
  return { index, untilMicros, limitOf: ({ cut }) => cut?.untilMicros ?? Number.MAX_SAFE_INTEGER };
}

/** The times that a base and the segments after it restore. The range may be empty. */
export function rangeOfBase(coverage: Coverage, span: Span, base: Base): TimeRange {
  const { index, untilMicros, backlogs, limitOf } = coverage;
  const backlog = backlogs?.find((one) => one.span === span.id);
  const endMicros = backlog?.untilMicros ?? Math.min(span.end?.untilMicros ?? untilMicros, untilMicros);
  return {
    fromMicros: Math.max(base.timeMicros, index.startMicros, span.afterMicros + 1),
    toMicros: Math.min(endMicros, limitOf?.(base) ?? endMicros),
  };
}

/** The times at which the keyspace of a span is a part of the state. */
export function lifeOf({ afterMicros, end }: Span): TimeRange {
  return { fromMicros: afterMicros + 1, toMicros: end?.goneMicros ?? Number.MAX_SAFE_INTEGER };
}

/** The latest archived time of any keyspace. */
export function endOf({ untilMicros, backlogs = [] }: Coverage): number {
  return Math.max(untilMicros, ...backlogs.map((backlog) => backlog.untilMicros));
}

/** The restorable times of one keyspace, or else of all together. Ascending. */
export function rangesOf(coverage: Coverage, keyspace?: string): readonly TimeRange[] {
  const { index, untilMicros } = coverage;
  const all = { fromMicros: index.startMicros, toMicros: untilMicros };
  if (keyspace === undefined) return subtract(all, unrestorable(coverage));
  const spans = index.spans.filter((span) => span.keyspace.name === keyspace);
  const covered = spans.flatMap((span) => span.bases.map((base) => rangeOfBase(coverage, span, base)));
  const own = { ...all, toMicros: endOf(coverage) };
  return subtract(own, subtract(own, covered));
}

/** The periods after the first restorable time in which not all keyspaces can be restored. */
export function gapsOf(coverage: Coverage): readonly Gap[] {
  const ranges = rangesOf(coverage);
  const holes = unrestorable(coverage);
  const fromMicros = ranges[0]?.fromMicros ?? Number.MAX_SAFE_INTEGER;
  return subtract({ fromMicros, toMicros: coverage.untilMicros }, ranges).map((gap) => {
    const within = holes.filter((hole) => hole.fromMicros <= gap.toMicros && hole.toMicros >= gap.fromMicros);
    return { ...gap, reason: [...new Set(within.map(({ reason }) => reason))].join("; ") };
  });
}

function unrestorable(coverage: Coverage): readonly Gap[] {
  const { spans, unseen } = coverage.index;
  const ofSpan = (span: Span): readonly Gap[] => {
    const covered = span.bases.map((base) => rangeOfBase(coverage, span, base));
    return subtract(lifeOf(span), covered).map((hole) => ({
      ...hole,
      reason: `keyspace ${span.keyspace.name}: ${reasonOf(coverage, span, hole)}`,
    }));
  };
  // A recovery skips ids, which looks the same.
  const reason = "a keyspace may have been created and deleted without being archived";
  return [...spans.flatMap(ofSpan), ...unseen.map((range) => ({ ...range, reason }))];
}

function reasonOf({ untilMicros }: Coverage, span: Span, { fromMicros, toMicros }: TimeRange): string {
  if (toMicros < (span.bases[0]?.timeMicros ?? Number.POSITIVE_INFINITY)) return causes[span.cause];
  if (fromMicros <= (span.end?.untilMicros ?? untilMicros) && span.bases.length > 0)
    return "an object is damaged";
  return "it was deleted at some time in this period";
}

/** The parts of `whole` that no hole covers. Holes may overlap or be empty. */
function subtract(whole: TimeRange, holes: readonly TimeRange[]): readonly TimeRange[] {
  const rest: TimeRange[] = [];
  let { fromMicros } = whole;
  for (const hole of holes.toSorted((a, b) => a.fromMicros - b.fromMicros)) {
    if (hole.fromMicros > hole.toMicros) continue;
    rest.push({ fromMicros, toMicros: Math.min(hole.fromMicros - 1, whole.toMicros) });
    fromMicros = Math.max(fromMicros, hole.toMicros + 1);
  }
  rest.push({ fromMicros, toMicros: whole.toMicros });
  return rest.filter((range) => range.fromMicros <= range.toMicros);
}

export function includes({ fromMicros, toMicros }: TimeRange, micros: number): boolean {
  return fromMicros <= micros && micros <= toMicros;
}

export function rangeText({ fromMicros, toMicros }: TimeRange): string {
  return `${formatTime(fromMicros)} to ${formatTime(toMicros)}`;
}

export function isIndex(value: unknown): value is ArchiveIndex {
  const { cluster, lastKeyspace, lastSpan, startMicros, firstSegment, spans, unseen, loss, configuration } =
    asDocument(value);
  return (
    typeof cluster === "string" &&
    [lastKeyspace, lastSpan, startMicros, firstSegment].every(isCount) &&
    isListOf(spans, isSpan) &&
    (configuration === undefined || isConfiguration(configuration)) &&
    isListOf(unseen, (range) => hasCounts(range, "fromMicros", "toMicros")) &&
    (loss === undefined || (hasCounts(loss, "timeMicros") && typeof asDocument(loss)["detail"] === "string"))
  );
}

function isSpan(value: unknown): boolean {
  const { keyspace, cause, end, bases } = asDocument(value);
  const { name, partition, tier } = asDocument(keyspace);
  return (
    hasCounts(value, "id", "afterMicros") &&
    hasCounts(keyspace, "id", "historyMs") &&
    typeof name === "string" &&
    isName(name) &&
    (partition === "hash" || partition === "range") &&
    (tier === undefined || tier === "cold" || tier === "auto") &&
    typeof cause === "string" &&
    Object.hasOwn(causes, cause) &&
    (end === undefined || (hasCounts(end, "untilMicros", "goneMicros") && hasValidStamp(end))) &&
    isListOf(bases, isBase)
  );
}

function isBase(value: unknown): boolean {
  const { name, sha256, cut } = asDocument(value);
  return (
    hasCounts(value, "segment", "afterMicros", "timeMicros", "keys", "bytes") &&
    typeof name === "string" &&
    segmentOfBase(name) !== undefined &&
    typeof sha256 === "string" &&
    hasValidStamp(value) &&
    (cut === undefined || hasCounts(cut, "untilMicros", "segment"))
  );
}

function hasValidStamp(value: unknown): boolean {
  return isCount(asDocument(value)["recordedMicros"] ?? 0);
}

export function isListOf(value: unknown, isItem: (item: unknown) => boolean): boolean {
  return Array.isArray(value) && value.every(isItem);
}

function hasCounts(value: unknown, ...names: readonly string[]): boolean {
  const fields = asDocument(value);
  return names.every((name) => isCount(fields[name]));
}
