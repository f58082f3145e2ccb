import {
  type Change,
  type ChangesRequest,
  type ChangesResult,
  containsRange,
  type GroupId,
  inRange,
  matchesFilter,
  type Position,
  type ShardDescriptor,
} from "#proto";
import { invariant } from "#runtime";
import type { ShardState } from "../apply/shard-state.ts";
import type { AdoptedLog } from "../change-log/adopted-logs.ts";
import type { Chunks } from "../change-log/chunks.ts";
import type { PurgeLog, PurgeSet } from "../change-log/purges.ts";
import { type Retention, revisionAt } from "../change-log/retention.ts";
import { changesOfChunk, type StoredChange } from "../store/change-log.ts";

/** Limits the bytes read for one response, including changes that are filtered out (R13). */
const readBytesMax = 2 ** 20;
/** Caps the size of a response, whatever the request allows. */
const responseBytesMax = 2 ** 20;
/** Size of a change in a response, without its key, value and content type. */
const changeBytes = 16;

/** The applied state of a shard that retains its changes. */
export interface RetainedShard {
  readonly shard: ShardState;
  readonly descriptor: ShardDescriptor;
  readonly retention: Retention;
}

type ChangesRejection = Exclude<ChangesResult, { kind: "changes" }>;
/** The changes for one response. `isLast`: this shard will have no further changes for the request. */
type ChangeBatch = Extract<ChangesResult, { kind: "changes" }> & { readonly isLast: boolean };

export const lagging: ChangesRejection = {
  kind: "not_now",
  detail: "this replica has not yet applied a split or merge",
};

/**
 * Returns the revision of this shard after which a request continues, or a rejection. The shard's range is
 * taken as of that position, so a parent still serves the changes from before a split for the keys that it
 * gave away.
 */
export function resolvePosition(
  { shard, descriptor, retention }: RetainedShard,
  request: ChangesRequest,
  after: Position,
): number | ChangesRejection {
  // The router must learn of every merge up to the version that it knows.
  if (request.version > descriptor.epoch.version) return lagging;
  const place = placeIn(
    shard,
    { group: shard.group, retention, purges: shard.changeLog.purges },
    request,
    after,
  );
  if (typeof place === "number" || place.kind !== "compacted") return place;
  const isHeld = descriptor.keyspace === request.keyspace && containsRange(descriptor, request);
  // No other shard has the changes from before a split.
  return isHeld || request.until !== undefined ? place : redirectToHolder(shard, descriptor, request);
}

/** Reads the log of a shard that was merged into `shard`. It is complete, so nothing waits for it. */
export function readAdopted(
  shard: ShardState,
  { group, at, retention, chunks, purges }: AdoptedLog,
  request: ChangesRequest,
  nowMicros: number,
): ChangesResult {
  if (retention === undefined || request.after === undefined) return { kind: "compacted", since: at };
  const place = placeIn(shard, { group, retention, purges }, request, request.after);
  if (typeof place !== "number") return place;
  // The source of a merge has no parts (R53), so it is resolved up to its end.
  return readChanges(
    { retention, chunks, purges, clockMicros: at, resolvedMicros: at },
    request,
    place,
    nowMicros,
  );
}

/** A shard's own log, or one that it has adopted. */
interface NamedLog extends Pick<ReadableLog, "retention" | "purges"> {
  readonly group: GroupId;
}

/** Finds a position in a log, or names the log that has the changes after it. */
function placeIn(
  { changeLog }: ShardState,
  { group, retention, purges }: NamedLog,
  request: ChangesRequest,
  after: Position,
): number | ChangesRejection {
  const { until = Number.POSITIVE_INFINITY } = request;
  // Checked first: if keys were split off and merged back, the merged shard's position overrides this one's.
  const merge = changeLog.adopted.lastMerge(group, request, after.revision, until);
  if (merge !== undefined)
    return { kind: "merged", group: merge.group, at: merge.at, start: merge.start, end: merge.end };
  const { origin, spans } = retention;
  const place = revisionAt(retention, group, after);
  const span = spans.findLast(({ from }) => place !== undefined && from <= place);
  if (place !== undefined && (place >= until || (span !== undefined && containsRange(span, request))))
    return place;
  const first = spans[0];
  const last = spans.at(-1);
  invariant(first !== undefined && last !== undefined, "a retained history has a starting revision");
  if (span === undefined && origin !== undefined && containsRange(first, request)) {
    // The parent has not seen the purges since the split, and would return their values (R120).
    if (purges.after(origin.at)?.overlaps(request) === false) return { kind: "before", ...origin };
  }
  return { kind: "compacted", since: (span === undefined ? first : last).from };
}

/** Rejects a range that this shard does not hold completely. */
function redirectToHolder(
  shard: ShardState,
  own: ShardDescriptor,
  request: ChangesRequest,
): ChangesRejection {
  const { version, keyspace, start } = request;
  const current = shard.mismatch(version, keyspace, shard.holds(keyspace, start) ? own.end : start);
  invariant(current !== undefined, "a range that a shard does not hold has a key outside the shard");
  return { kind: "epoch_mismatch", current };
}

/** A change log that is complete up to revision `clockMicros`. */
interface ReadableLog {
  readonly retention: Retention;
  readonly chunks: Chunks;
  readonly purges: PurgeLog;
  readonly clockMicros: number;
  /** Every change after `clockMicros` will have a later commit time than this. */
  readonly resolvedMicros: number;
}

/**
 * Reads the range's changes after revision `place`. The first change is returned whatever its size. An
 * ordered feed also gets the resolved time as of the response's end, so that it can deliver while it catches
 * up (R79).
 * @param nowMicros - enforces the retention time, because older chunks may not be deleted yet
 */
export function readChanges(
  { retention, chunks, purges, clockMicros, resolvedMicros }: ReadableLog,
  request: ChangesRequest,
  place: number,
  nowMicros: number,
): ChangeBatch | ChangesRejection {
  const bound = boundOf(retention, request, place);
  const isOrdered = request.resolvedMicros !== undefined;
  const { timedFrom = Number.POSITIVE_INFINITY } = retention;
  if (isOrdered && place < Math.min(bound, timedFrom))
    return { kind: "compacted", since: Math.min(timedFrom, clockMicros) };
  const end = Math.min(bound, clockMicros);
  const oldest = nowMicros - retention.keepMicros;
  const maxBytes = Math.min(request.maxBytes, responseBytesMax);
  const changes: Change[] = [];
  let resolved = 0;
  const batch = (upTo: number, more: boolean): ChangeBatch => {
    invariant(
      upTo >= place && upTo <= Math.max(place, end),
      "a position moves forward, within the applied log (R27)",
    );
    // The log says nothing about the keys that a split gave away after `upTo`.
    const times = isOrdered ? { resolvedMicros: Math.min(resolved, upTo) } : {};
    return { kind: "changes", changes, upTo, more, isLast: upTo >= bound, ...times };
  };
  let upTo = place;
  let bytesRead = 0;
  let bytesReturned = 0;
  let laterPurges: PurgeSet | undefined;
  for (const { from, chunk } of place < end ? chunks.after(place) : []) {
    if (from > upTo) return { kind: "compacted", since: from };
    for (const change of changesOfChunk(chunk)) {
      const { key, revision } = change;
      if (revision <= place) continue;
      resolved = change.commit?.resolvedMicros ?? resolved;
      if (upTo === place && revision < oldest) return { kind: "compacted", since: oldest };
      if (revision > end) return batch(end, false);
      let returned = isRequested(key, request) ? asRequested(change, request) : undefined;
      if (returned?.kind === "put") {
        laterPurges ??= purges.after(revision);
        if (laterPurges === undefined) return { kind: "compacted", since: revision };
        if (laterPurges.hides(returned)) returned = asDelete(returned);
      }
      if (returned !== undefined) {
        bytesReturned += sizeOf(returned);
        if (changes.length > 0 && bytesReturned > maxBytes) return batch(upTo, true);
        changes.push(returned);
      }
      upTo = revision;
    }
    bytesRead += chunk.length;
    if (bytesRead >= readBytesMax) return batch(upTo, true);
  }
  // Between `end` and the clock, changes may be unread.
  if (place < end || end === clockMicros) resolved = resolvedMicros;
  return batch(Math.max(place, end), false);
}

function isRequested(key: Uint8Array, { start, end, filter }: ChangesRequest): boolean {
  return inRange(key, start, end) && (filter === undefined || matchesFilter(filter, key));
}

/** A plain watch gets neither touches nor commits. */
function asRequested(change: StoredChange, { values, resolvedMicros }: ChangesRequest): Change | undefined {
  const { kind, key, revision, commit, keptRevision } = change;
  if (commit === undefined) return values ? change : { kind, key, revision };
  if (resolvedMicros === undefined) {
    const { commit: _, ...plain } = change;
    return keptRevision === undefined ? (values ? plain : { kind, key, revision }) : undefined;
  }
  if (values) return change;
  return { kind, key, revision, commit, ...(keptRevision === undefined ? {} : { keptRevision }) };
}

/** A purged key is absent at earlier times, as in key history. Its changes keep their positions (R120). */
function asDelete({ key, revision, commit }: Change): Change {
  return { kind: "delete", key, revision, ...(commit && { commit }) };
}

/** The last revision to read: where the shard gave away part of the range, or the request's `until`. */
function boundOf({ spans }: Retention, request: ChangesRequest, place: number): number {
  const given = spans.find((span) => span.from > place && !containsRange(span, request));
  return Math.min(given?.from ?? Number.POSITIVE_INFINITY, request.until ?? Number.POSITIVE_INFINITY);
}

function sizeOf({ key, value, contentType, commit }: Change): number {
  const commitBytes = commit === undefined ? 0 : changeBytes + commit.id.length;
  return changeBytes + key.length + (value?.length ?? 0) + (contentType?.length ?? 0) + commitBytes;
}
