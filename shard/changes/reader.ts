import {
  type Change,
  type ChangesRequest,
  type ChangesResult,
  inRange,
  type Position,
  type ShardDescriptor,
} from "#proto";
import type { ShardState } from "../apply/shard-state.ts";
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

/**
 * Returns the revision of this shard after which a request continues, or a rejection. The shard's range is taken as of
 * that position, so a parent still serves the changes from before a split for the keys that it gave away.
 */
export function resolvePosition(
  retained: RetainedShard,
  request: ChangesRequest,
  after: Position,
): number | ChangesRejection {
  const { shard, retention } = retained;
  const place = revisionAt(retention, shard.group, after);
  const isDone = place !== undefined && request.until !== undefined && place >= request.until;
  const span = retention.spans.findLast(({ from }) => place !== undefined && from <= place);
  if (place !== undefined && (isDone || (span !== undefined && covers(span, request)))) return place;
  return rejectUncovered(retained, request, span === undefined);
}

/** @param isEarlier - the position precedes this shard's retained history */
function rejectUncovered(
  { shard, descriptor, retention }: RetainedShard,
  request: ChangesRequest,
  isEarlier: boolean,
): ChangesRejection {
  const { origin, spans } = retention;
  const [first] = spans;
  if (isEarlier && origin !== undefined && first !== undefined && covers(first, request))
    return { kind: "before", ...origin };
  const isHeld = descriptor.keyspace === request.keyspace && covers(descriptor, request);
  // No other shard has the changes from before a split.
  if (isHeld || request.until !== undefined)
    return { kind: "compacted", since: (isEarlier ? first : spans.at(-1))?.from ?? shard.clockMicros };
  return redirectToHolder(shard, descriptor, request);
}

/** Rejects a range that this shard does not hold completely. */
function redirectToHolder(
  shard: ShardState,
  own: ShardDescriptor,
  request: ChangesRequest,
): ChangesRejection {
  if (request.version > own.epoch.version)
    return { kind: "not_now", detail: "this replica has not yet applied a split or merge" };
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
  const bound = boundOf(retention, request, place);
  const end = Math.min(bound, shard.clockMicros);
  const batch = new BatchBuilder(request, bound);
  let upTo = place;
  let bytesRead = 0;
  const oldest = nowMicros - retention.keepMicros;
  if (place < end) {
    for (const { from, chunk } of shard.history.chunks.after(place)) {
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
