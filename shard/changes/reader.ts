import {
  type Change,
  type ChangesRequest,
  type ChangesResult,
  inRange,
  type Position,
  type ShardDescriptor,
} from "#proto";
import type { ShardState } from "../apply/shard-state.ts";
import { covers, placeIn, type Terms } from "../history/retention.ts";
import { changesOfChunk } from "../store/change-log.ts";

/** Limits the bytes read for one response, including changes that are filtered out (R13). */
const readBytesMax = 2 ** 20;
/** Size of a change in a response, without its key, value and content type. */
const changeBytes = 16;

/** The applied state of a shard that retains its changes. */
export interface Kept<State extends ShardState = ShardState> {
  readonly shard: State;
  readonly descriptor: ShardDescriptor;
  readonly terms: Terms;
}

export type Refusal = Exclude<ChangesResult, { kind: "changes" }>;

/**
 * Returns the revision of this shard after which a request continues, or a rejection. The shard's range is taken as of
 * that position, so a parent still serves the changes from before a split for the keys that it gave away.
 */
export function placeOf(kept: Kept, request: ChangesRequest, after: Position): number | Refusal {
  const { shard, terms } = kept;
  const place = placeIn(terms, shard.group, after);
  const isDone = place !== undefined && request.until !== undefined && place >= request.until;
  const span = terms.spans.findLast(({ from }) => place !== undefined && from <= place);
  if (place !== undefined && (isDone || (span !== undefined && covers(span, request)))) return place;
  return elsewhere(kept, request, span === undefined);
}

/** @param isEarlier - the position precedes this shard's retained history */
function elsewhere({ shard, descriptor, terms }: Kept, request: ChangesRequest, isEarlier: boolean): Refusal {
  const { origin, spans } = terms;
  const [first] = spans;
  if (isEarlier && origin !== undefined && first !== undefined && covers(first, request))
    return { kind: "before", ...origin };
  const isHeld = descriptor.keyspace === request.keyspace && covers(descriptor, request);
  // No other shard has the changes from before a split.
  if (isHeld || request.until !== undefined)
    return { kind: "compacted", since: (isEarlier ? first : spans.at(-1))?.from ?? shard.clockMicros };
  return holders(shard, descriptor, request);
}

/** Rejects a range that this shard does not hold completely. */
function holders(shard: ShardState, own: ShardDescriptor, request: ChangesRequest): Refusal {
  if (request.version > own.epoch.version)
    return { kind: "not_now", detail: "this replica has not yet applied a split or merge" };
  const { version, keyspace, start } = request;
  const missing = shard.holds(keyspace, start) ? own.end : start;
  return { kind: "epoch_mismatch", current: shard.mismatch(version, keyspace, missing) ?? [own] };
}

/** The changes for one response. */
export interface Reading {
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
export function readOn(
  { shard, terms }: Kept,
  request: ChangesRequest,
  place: number,
  nowMicros: number,
): Reading | Refusal {
  const bound = boundOf(terms, request, place);
  const end = Math.min(bound, shard.clockMicros);
  const taken = new Taken(request, bound);
  let upTo = place;
  let bytesRead = 0;
  const oldest = nowMicros - terms.keepMicros;
  if (place < end) {
    for (const { from, chunk } of shard.history.chunks.behind(place)) {
      if (from > upTo) return { kind: "compacted", since: from };
      for (const change of changesOfChunk(chunk)) {
        const { revision } = change;
        if (revision <= place) continue;
        if (upTo === place && revision < oldest) return { kind: "compacted", since: oldest };
        if (revision > end) return taken.reading(end, false);
        if (!taken.take(change)) return taken.reading(upTo, true);
        upTo = revision;
      }
      bytesRead += chunk.length;
      if (bytesRead >= readBytesMax) return taken.reading(upTo, true);
    }
  }
  return taken.reading(Math.max(place, end), false);
}

/** The last revision to read: where the shard gave away part of the range, or the request's `until`. */
function boundOf({ spans }: Terms, request: ChangesRequest, place: number): number {
  const given = spans.find((span) => span.from > place && !covers(span, request));
  return Math.min(given?.from ?? Number.POSITIVE_INFINITY, request.until ?? Number.POSITIVE_INFINITY);
}

/** Collects the changes for one response. */
class Taken {
  readonly #request: ChangesRequest;
  readonly #bound: number;
  readonly #changes: Change[] = [];
  #bytes = 0;

  constructor(request: ChangesRequest, bound: number) {
    this.#request = request;
    this.#bound = bound;
  }

  /** @returns false if the response is full. The first change always fits. */
  take(change: Change): boolean {
    const { start, end, values, maxBytes } = this.#request;
    if (!inRange(change.key, start, end)) return true;
    const { kind, key, revision, value } = change;
    const told = values || value === undefined ? change : { kind, key, revision };
    this.#bytes += changeBytes + key.length + (told.value?.length ?? 0) + (told.contentType?.length ?? 0);
    if (this.#changes.length > 0 && this.#bytes > maxBytes) return false;
    this.#changes.push(told);
    return true;
  }

  reading(upTo: number, more: boolean): Reading {
    return { changes: this.#changes, upTo, more, isLast: upTo >= this.#bound };
  }
}
