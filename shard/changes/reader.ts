import {
  type Change,
  type ChangesRequest,
  type ChangesResult,
  type GroupId,
  inRange,
  type Position,
  type ShardDescriptor,
} from "#proto";
import type { ShardState } from "../apply/shard-state.ts";
import type { AdoptedLog } from "../history/adopted-logs.ts";
import type { Chunks } from "../history/chunks.ts";
import { covers, type Retention, revisionAt } from "../history/retention.ts";
import { changesOfChunk } from "../store/change-log.ts";

/** Limits the bytes read for one response, including changes that are filtered out (R13). */
const readBytesMax = 2 ** 20;
/** Size of a change in a response, without its key, value and content type. */
const changeBytes = 16;

/** The applied state of a shard that retains its changes. */
export interface RetainedShard<State extends ShardState = ShardState> {
  readonly shard: State;
  readonly descriptor: ShardDescriptor;
  readonly retention: Retention;
}

export type ChangesRejection = Exclude<ChangesResult, { kind: "changes" }>;

export const lagging: ChangesRejection = {
  kind: "not_now",
  detail: "this replica has not yet applied a split or merge",
};

/**
 * Returns the revision of this shard after which a request continues, or a rejection. The shard's range is taken as of
 * that position, so a parent still serves the changes from before a split for the keys that it gave away.
 */
export function resolvePosition(
  { shard, descriptor, retention }: RetainedShard,
  request: ChangesRequest,
  after: Position,
): number | ChangesRejection {
  // The router must learn of every merge up to the version that it knows.
  if (request.log !== undefined && request.version > descriptor.epoch.version) return lagging;
  const place = placeIn(shard, shard.group, retention, request, after);
  if (typeof place === "number" || place.kind !== "compacted") return place;
  const isHeld = descriptor.keyspace === request.keyspace && covers(descriptor, request);
  // No other shard has the changes from before a split.
  return isHeld || request.until !== undefined ? place : redirectToHolder(shard, descriptor, request);
}

/** Reads from the log of a shard that was merged into `shard`. Such a log is complete, so nothing waits for it. */
export function readAdopted(
  shard: ShardState,
  { group, at, retention, chunks }: AdoptedLog,
  request: ChangesRequest,
  nowMicros: number,
): ChangesResult {
  if (retention === undefined || request.after === undefined) return { kind: "compacted", since: at };
  const place = placeIn(shard, group, retention, request, request.after);
  if (typeof place !== "number") return place;
  const batch = readLog({ retention, chunks, clockMicros: at }, request, place, nowMicros);
  if ("kind" in batch) return batch;
  return { kind: "changes", changes: batch.changes, upTo: batch.upTo, more: batch.more };
}

/** Finds a position in the log of `group`, or names the log that has the changes after it. */
function placeIn(
  { history, clockMicros }: ShardState,
  group: GroupId,
  retention: Retention,
  request: ChangesRequest,
  after: Position,
): number | ChangesRejection {
  const { until = Number.POSITIVE_INFINITY, log } = request;
  // Checked first: if keys were split off and merged back, a token's mark for the merged shard overrides this shard's.
  const merge =
    log === undefined ? undefined : history.adopted.lastMerge(group, request, after.revision, until);
  if (merge !== undefined)
    return { kind: "merged", group: merge.group, at: merge.at, start: merge.start, end: merge.end };
  const { origin, spans } = retention;
  const place = revisionAt(retention, group, after);
  const span = spans.findLast(({ from }) => place !== undefined && from <= place);
  if (place !== undefined && (place >= until || (span !== undefined && covers(span, request)))) return place;
  const [first] = spans;
  if (span === undefined && origin !== undefined && first !== undefined && covers(first, request))
    return { kind: "before", ...origin };
  return { kind: "compacted", since: (span === undefined ? first : spans.at(-1))?.from ?? clockMicros };
}

/** Rejects a range that this shard does not hold completely. */
function redirectToHolder(
  shard: ShardState,
  own: ShardDescriptor,
  request: ChangesRequest,
): ChangesRejection {
  if (request.version > own.epoch.version) return lagging;
  const { version, keyspace, start } = request;
  const missing = shard.holds(keyspace, start) ? own.end : start;
  return { kind: "epoch_mismatch", current: shard.mismatch(version, keyspace, missing) ?? [own] };
}

/** The changes for one response. */
export interface ChangeBatch {
  readonly changes: readonly Change[];
  /** Every change in the range up to this revision has been returned. */
  readonly upTo: number;
  readonly more: boolean;
  /** This shard will have no further changes for the request. */
  readonly isLast: boolean;
}

/**
 * Reads the range's changes after revision `after`.
 * @param nowMicros - enforces the retention time, because older chunks may not be deleted yet
 */
export function readChanges(
  { shard, retention }: RetainedShard,
  request: ChangesRequest,
  place: number,
  nowMicros: number,
): ChangeBatch | ChangesRejection {
  const log = { retention, chunks: shard.history.chunks, clockMicros: shard.clockMicros };
  return readLog(log, request, place, nowMicros);
}

/** A change log that is complete up to revision `clockMicros`. */
interface ChangeLog {
  readonly retention: Retention;
  readonly chunks: Chunks;
  readonly clockMicros: number;
}

function readLog(
  { retention, chunks, clockMicros }: ChangeLog,
  request: ChangesRequest,
  place: number,
  nowMicros: number,
): ChangeBatch | ChangesRejection {
  const bound = boundOf(retention, request, place);
  const end = Math.min(bound, clockMicros);
  const batch = new BatchBuilder(request, bound);
  let upTo = place;
  let bytesRead = 0;
  const oldest = nowMicros - retention.keepMicros;
  if (place < end) {
    for (const { from, chunk } of chunks.after(place)) {
      if (from > upTo) return { kind: "compacted", since: from };
      for (const change of changesOfChunk(chunk)) {
        const { revision } = change;
        if (revision <= place) continue;
        if (upTo === place && revision < oldest) return { kind: "compacted", since: oldest };
        if (revision > end) return batch.build(end, false);
        if (!batch.add(change)) return batch.build(upTo, true);
        upTo = revision;
      }
      bytesRead += chunk.length;
      if (bytesRead >= readBytesMax) return batch.build(upTo, true);
    }
  }
  return batch.build(Math.max(place, end), false);
}

/** The last revision to read: where the shard gave away part of the range, or the request's `until`. */
function boundOf({ spans }: Retention, request: ChangesRequest, place: number): number {
  const given = spans.find((span) => span.from > place && !covers(span, request));
  return Math.min(given?.from ?? Number.POSITIVE_INFINITY, request.until ?? Number.POSITIVE_INFINITY);
}

/** Collects the changes for one response. */
class BatchBuilder {
  readonly #request: ChangesRequest;
  readonly #bound: number;
  readonly #changes: Change[] = [];
  #bytes = 0;

  constructor(request: ChangesRequest, bound: number) {
    this.#request = request;
    this.#bound = bound;
  }

  /** @returns false if the response is full. The first change always fits. */
  add(change: Change): boolean {
    const { start, end, values, maxBytes } = this.#request;
    if (!inRange(change.key, start, end)) return true;
    const { kind, key, revision, value } = change;
    const delivered = values || value === undefined ? change : { kind, key, revision };
    this.#bytes +=
      changeBytes + key.length + (delivered.value?.length ?? 0) + (delivered.contentType?.length ?? 0);
    if (this.#changes.length > 0 && this.#bytes > maxBytes) return false;
    this.#changes.push(delivered);
    return true;
  }

  build(upTo: number, more: boolean): ChangeBatch {
    return { changes: this.#changes, upTo, more, isLast: upTo >= this.#bound };
  }
}
