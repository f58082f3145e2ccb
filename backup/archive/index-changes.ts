/**
 * The changes that an archiver makes to the index. A function that changes nothing returns its input.
 * @module
 */
import { invariant } from "#runtime";
import { type Configuration, limitedTo } from "../format/configuration.ts";
import {
  type ArchiveIndex,
  type Base,
  type KeyspaceFacts,
  rangesOf,
  recordedCoverage,
  type Span,
} from "./archive-index.ts";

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

/** Notes that the log has the changes of a span up to a time, if that span has ended with a backlog. */
export function extendSpan(index: ArchiveIndex, id: number, untilMicros: number): ArchiveIndex {
  const end = index.spans.find((span) => span.id === id)?.end;
  if (end === undefined || end.untilMicros >= untilMicros) return index;
  return changeSpan(index, id, { end: { ...end, untilMicros } });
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
  // A base that is cut replaces no earlier one.
  const firstKept = ({ bases }: Span, micros: number): number =>
    bases.findLastIndex(({ timeMicros, cut }) => timeMicros <= micros && cut === undefined);
  const isDue = (span: Span, micros: number): boolean =>
    (span.end?.goneMicros ?? micros) < micros || firstKept(span, micros) > 0;
  if (!index.spans.some((span) => isDue(span, keptMicros))) return index;
  const latestMicros = rangesOf(recordedCoverage(index, untilMicros)).at(-1)?.toMicros ?? 0;
  const startMicros = Math.min(keptMicros, latestMicros);
  if (startMicros < index.startMicros || !index.spans.some((span) => isDue(span, startMicros))) return index;
  const spans = index.spans
    .filter(({ end }) => end === undefined || end.goneMicros >= startMicros)
    .map((span) => ({ ...span, bases: span.bases.slice(Math.max(0, firstKept(span, startMicros))) }));
  const firstSegment = spans.reduce(
    (min, { bases }) => Math.min(min, bases[0]?.segment ?? min),
    neededSegment,
  );
  const unseen = index.unseen.filter(({ toMicros }) => toMicros >= startMicros);
  const pruned = { ...index, startMicros, firstSegment, spans, unseen };
  const keptLatestMicros = rangesOf(recordedCoverage(pruned, untilMicros)).at(-1)?.toMicros ?? 0;
  invariant(keptLatestMicros >= latestMicros, "pruning keeps the latest restorable time (R80)");
  return pruned;
}

/** The keyspaces of a cluster at one time. */
export interface Survey {
  readonly cluster: string;
  /** The id of the keyspace that was created last. Ids are consecutive. */
  readonly lastKeyspace: number;
  readonly keyspaces: readonly KeyspaceFacts[];
  readonly configuration?: Configuration;
  /** How far a commit time can be ahead of the cluster's time, as an archiver reads it. Default: 0. */
  readonly clockErrorMs?: number;
}

export interface Findings {
  /** The time up to which the index is known to be right. */
  readonly untilMicros: number;
  /** The end of a span's backlog; 0 without one. */
  readonly backlogEndOf: (span: number) => number;
  /** The spans whose feeds cannot continue. */
  readonly compacted: ReadonlySet<number>;
  /** The only keyspace that the archive holds, if it is limited to one. */
  readonly only: string | undefined;
  /** The time of the cluster, read after the survey. */
  readonly presentMicros: () => Promise<number>;
  /** The highest clock among the shards of the archived keyspaces, read after the survey. */
  readonly highestMicros: () => Promise<number>;
}

/**
 * Makes the live spans match a survey. When a keyspace came or went is not known exactly, so every time at
 * which it may have existed without being archived becomes a gap (R80).
 */
export async function reconcile(
  index: ArchiveIndex,
  survey: Survey,
  findings: Findings,
): Promise<ArchiveIndex> {
  const { untilMicros, compacted, only } = findings;
  const { cluster, lastKeyspace } = survey;
  const isNew = index.cluster === "";
  const isRecovered = !isNew && index.cluster !== cluster;
  const listed = new Map(survey.keyspaces.map((keyspace) => [keyspace.name, keyspace]));
  const presentMicros = async (): Promise<number> => Math.max(untilMicros, await findings.presentMicros());
  const deletedMicros = (): Promise<number> => timeAfterDeletion(survey, findings);
  let next =
    index.cluster === cluster && index.lastKeyspace === lastKeyspace
      ? index
      : { ...index, cluster, lastKeyspace };
  // The clock of an idle shard may be far behind, and nothing is known about earlier keyspaces.
  if (isNew) next = { ...next, startMicros: await presentMicros() };
  const fresh = survey.keyspaces.filter(({ id }) => id > index.lastKeyspace && id <= lastKeyspace);
  if (!isNew && only === undefined && fresh.length < lastKeyspace - index.lastKeyspace)
    next = {
      ...next,
      unseen: [...next.unseen, { fromMicros: untilMicros + 1, toMicros: await deletedMicros() }],
    };
  for (const span of liveSpans(index)) {
    const keyspace = listed.get(span.keyspace.name);
    listed.delete(span.keyspace.name);
    const isSame = !isRecovered && keyspace?.id === span.keyspace.id;
    // A span without a base has archived nothing, so it can go on with a new feed.
    if (isSame && (!compacted.has(span.id) || span.bases.length === 0)) {
      if (keyspace.tier !== span.keyspace.tier || keyspace.historyMs !== span.keyspace.historyMs)
        next = changeSpan(next, span.id, { keyspace });
      continue;
    }
    const isDeleted = keyspace === undefined || (!isSame && !isRecovered);
    const endMicros = Math.max(untilMicros, findings.backlogEndOf(span.id));
    const goneMicros = Math.max(endMicros, isDeleted ? await deletedMicros() : 0);
    next = changeSpan(next, span.id, { end: { untilMicros, goneMicros } });
    const cause = isRecovered ? "recovered" : isSame ? "compacted" : "created";
    if (keyspace !== undefined) next = startSpan(next, keyspace, cause, endMicros);
  }
  for (const keyspace of listed.values()) {
    if ((only ?? keyspace.name) === keyspace.name)
      next = startSpan(next, keyspace, isNew ? "started" : "created", untilMicros);
  }
  return survey.configuration === undefined
    ? next
    : withConfiguration(next, limitedTo(only, survey.configuration));
}

/** An upper bound of the commit times before any keyspace deletion that the survey shows. */
async function timeAfterDeletion({ clockErrorMs = 0 }: Survey, findings: Findings): Promise<number> {
  const { untilMicros } = findings;
  const errorMicros = 1_000 * clockErrorMs;
  const presentMicros = await findings.presentMicros();
  // The wall clock says nothing about raised shard clocks, and these might take hours to pass a margin (R95).
  if (untilMicros > presentMicros + errorMicros) return Math.max(untilMicros, await findings.highestMicros());
  return Math.max(untilMicros, presentMicros) + errorMicros;
}

function withConfiguration(index: ArchiveIndex, configuration: Configuration): ArchiveIndex {
  const isSame = JSON.stringify(index.configuration) === JSON.stringify(configuration);
  return isSame ? index : { ...index, configuration };
}
