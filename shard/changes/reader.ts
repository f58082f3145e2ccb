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

/** Read for one answer at most, whether or not it is told (R13). */
const readBytesMax = 2 ** 20;
/** Of a change in an answer, beside its key, value and content type. */
const changeBytes = 16;

/** A shard that keeps its changes, as it stands applied. */
export interface Kept<State extends ShardState = ShardState> {
  readonly shard: State;
  readonly descriptor: ShardDescriptor;
  readonly terms: Terms;
}

/** What a shard says when it does not tell changes. */
export type Refusal = Exclude<ChangesResult, { kind: "changes" }>;

/**
 * The revision of this shard behind which a question goes on, or who else is to be asked. What the shard held is looked
 * at as of that position: of a range that a split has given away it tells all from before.
 */
export function placeOf(kept: Kept, request: ChangesRequest, after: Position): number | Refusal {
  const { shard, terms } = kept;
  const place = placeIn(terms, shard.group, after);
  const isDone = place !== undefined && request.until !== undefined && place >= request.until;
  const span = terms.spans.findLast(({ from }) => place !== undefined && from <= place);
  if (place !== undefined && (isDone || (span !== undefined && covers(span, request)))) return place;
  return elsewhere(kept, request, span === undefined);
}

/** @param isEarlier - the position is before all that this shard has kept */
function elsewhere({ shard, descriptor, terms }: Kept, request: ChangesRequest, isEarlier: boolean): Refusal {
  const { origin, spans } = terms;
  const [first] = spans;
  if (isEarlier && origin !== undefined && first !== undefined && covers(first, request))
    return { kind: "before", ...origin };
  const isHeld = descriptor.keyspace === request.keyspace && covers(descriptor, request);
  // Asked about the time before a split, this shard is the only one to know.
  if (isHeld || request.until !== undefined)
    return { kind: "compacted", since: (isEarlier ? first : spans.at(-1))?.from ?? shard.clockMicros };
  return holders(shard, descriptor, request);
}

/** Of a range that is not this shard's, or not all of it. */
function holders(shard: ShardState, own: ShardDescriptor, request: ChangesRequest): Refusal {
  if (request.version > own.epoch.version)
    return { kind: "not_now", detail: "this replica has not yet applied a split or merge" };
  const { version, keyspace, start } = request;
  const missing = shard.holds(keyspace, start) ? own.end : start;
  return { kind: "epoch_mismatch", current: shard.mismatch(version, keyspace, missing) ?? [own] };
}

/** What is told, and how it goes on. */
export interface Reading {
  readonly changes: readonly Change[];
  /** All up to here is told, or was none of the range's. */
  readonly upTo: number;
  readonly more: boolean;
  /** Nothing further will come from this shard, as things are. */
  readonly isLast: boolean;
}

/**
 * Changes of the range behind `place`.
 * @param nowMicros - by which the window's length is held: rows that should have gone may still be there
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

/** Up to where this shard has all changes of the range: till it gives some of it away, or to where they are wanted. */
function boundOf({ spans }: Terms, request: ChangesRequest, place: number): number {
  const given = spans.find((span) => span.from > place && !covers(span, request));
  return Math.min(given?.from ?? Number.POSITIVE_INFINITY, request.until ?? Number.POSITIVE_INFINITY);
}

/** The changes of an answer. */
class Taken {
  readonly #request: ChangesRequest;
  readonly #bound: number;
  readonly #changes: Change[] = [];
  #bytes = 0;

  constructor(request: ChangesRequest, bound: number) {
    this.#request = request;
    this.#bound = bound;
  }

  /** @returns false when there is no room for it; one always has */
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
