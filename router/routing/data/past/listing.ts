import {
  compareBytes,
  compareNewestFirst,
  decodeKey,
  equalBytes,
  hasWholeHistory,
  isBefore,
  type KeyspaceDescriptor,
  keyAfter,
  type ListedVersion,
  noBytes,
  type SliceStart,
  slotOf,
  type VersionSelection,
  type VersionsSlice,
} from "#proto";
import type { Patience, ReadPermit } from "../../core/admission/read-admission.ts";
import type { Context } from "../../core/calls/call.ts";
import type { InFlightPermit } from "../../core/calls/in-flight.ts";
import { type Contributors, type Failure, tooBusy } from "../../core/outcome.ts";
import { all, isFailure, orFail, type Procedure, run, wait } from "../../core/procedure.ts";
import {
  allKeys,
  divideByShard,
  encodedRange,
  intersection,
  slotRange,
} from "../../core/routes/key-ranges.ts";
import type { KeyRange, KeyspaceRoutes } from "../../core/routes/route-map.ts";
import { Contributions } from "../scan/contributions.ts";
import { grouped, type Stop, stopAfter } from "./parts.ts";
import { type SliceOutcome, type SliceParams, VersionsCall } from "./versions-call.ts";

/** The size of a page. The first version always fits. */
const pageBytesMax = 4 * 1024 * 1024;
const versionOverheadBytes = 128;
/**
 * The work of a slice that has reached a limit, however few of the versions that it has passed it returns.
 */
const sliceWorkBytes = 256 * 1024;
/** The shards that the order `time` reads concurrently. */
const concurrentShardsMax = 8;
/**
 * The full slices after which a listing is divided (R138). A page passes its whole part, so larger parts cost
 * more for each change. A caller holds a page of each part, so smaller ones need more of its memory.
 */
const partSlicesMax = 8;
/**
 * With fewer slices that ended before their shard did, a timeout is due to slow shards and not to the work.
 */
const partialSlicesMin = 2;
/** The work of one slice takes less, so a slice that takes this long has waited for its shard. */
const stalledSliceMsMin = 100;

export interface VersionsIntent extends VersionSelection, Patience {
  readonly keyspace: string;
  /** User keys, not encoded. */
  readonly range: KeyRange;
  /**
   * Inclusive. The page is complete up to this time, as a read at it is (R76). Without it, the page has every
   * change that was acknowledged before the request.
   */
  readonly untilMicros?: number | undefined;
  /** The `rest` of the previous page of the same order. */
  readonly position?: SliceStart | undefined;
  /** In the order `time`: the caller merges the `parts` of a page, so the request need not pass all keys. */
  readonly acceptsParts?: boolean | undefined;
  /** In the order `time`: only these encoded keys of the range. */
  readonly part?: KeyRange | undefined;
}

export interface VersionsPage extends Contributors {
  readonly kind: "versions";
  /** With user keys. In the order `key` or with parts, a page may be short or empty although more follow. */
  readonly versions: readonly ListedVersion[];
  /** The start of the next page; undefined on the last page. */
  readonly rest: SliceStart | undefined;
  /** Set if the page and its `rest` cover fewer keys than the request did. */
  readonly part?: KeyRange;
  /** The other keys of the request. Each range is listed on its own, from the request's `position` on. */
  readonly parts?: readonly KeyRange[];
  /**
   * The latest start of a window among the shards that the page has read. Versions up to this time may be
   * missing (R77), which a caller that needs all of them must check on every page.
   */
  readonly earliestMicros: number;
  /** The versions of one of those shards are near their byte limit. */
  readonly isNearLimit: boolean;
  /** No version is missing in those shards, because their windows reach back to the keyspace's creation. */
  readonly isWhole?: boolean;
}

/** A position in the order `time`, with a user key. */
type Horizon = Pick<ListedVersion, "key" | "micros">;

export type VersionsOutcome = VersionsPage | Failure;

/**
 * Reads one page of the versions of a range of keys. Versions are stored by key, so the order `key` reads
 * each once, while the order `time` passes the whole range for each page and keeps the newest. A large range
 * is therefore divided into parts, which the caller merges (ADR 47).
 */
export class Listing {
  readonly #context: Context;
  readonly #keyspace: KeyspaceRoutes;
  readonly #intent: VersionsIntent;
  readonly #readPermit: ReadPermit;
  readonly #deadlineMs: number;
  readonly #contributions = new Contributions();
  #versions: ListedVersion[] = [];
  /** In the order `time`: versions after this position were dropped, so no later one may be added. */
  #horizon: Horizon | undefined;
  /** Set once the listing is to be divided. */
  #stop: Stop | undefined;
  #earliestMicros: number;
  #isNearLimit = false;
  #failure: Failure | undefined;
  /** Whether a slice has failed that had half of the timeout or more, or has taken a quarter of it. */
  #hasStalled = false;
  #partialSlices = 0;
  #readsInFlight = 0;
  readonly #permit: InFlightPermit;

  constructor(
    context: Context,
    keyspace: KeyspaceRoutes,
    intent: VersionsIntent,
    permit: InFlightPermit,
    readPermit: ReadPermit,
  ) {
    this.#context = context;
    this.#readPermit = readPermit;
    this.#keyspace = keyspace;
    this.#intent = intent;
    this.#deadlineMs = context.clock.nowMs() + intent.timeoutMs;
    this.#earliestMicros = keyspace.descriptor.recoveredMicros ?? 0;
    this.#permit = permit;
  }

  /** Releases the permit before it calls `done`. */
  start(done: (outcome: VersionsOutcome) => void): void {
    const span = spanOf(this.#keyspace.descriptor, this.#intent.range);
    run(this.#intent.order === "key" ? this.#byKey(span) : this.#newestFirst(span), (outcome) => {
      this.#permit.release();
      done(outcome);
    });
  }

  *#byKey({ start, end }: KeyRange): Procedure<VersionsPage> {
    const { clock } = this.#context;
    const { limit, timeoutMs, position, untilMicros: at } = this.#intent;
    const first =
      position !== undefined && compareBytes(position.key, start) >= 0 ? position : { key: start };
    let from: SliceStart | undefined = first;
    do {
      const slice: VersionsSlice | Failure = yield* this.#read({
        from,
        end,
        at,
        limit: limit - this.#versions.length,
      });
      // The caller makes progress with a short page, and meets the failure again with the next.
      if (isFailure(slice) && from !== first) break;
      this.#versions.push(...orFail(slice).versions);
      from = orFail(slice).rest;
    } while (
      from !== undefined &&
      this.#versions.length < limit &&
      bytesOf(this.#versions) < pageBytesMax &&
      clock.nowMs() < this.#deadlineMs - timeoutMs / 2
    );
    return this.#page(from);
  }

  *#newestFirst(span: KeyRange): Procedure<VersionsOutcome> {
    // A part comes from a client's cursor, which must not reach other keys.
    const part = intersection(span, this.#intent.part ?? allKeys);
    const shards = divideByShard(part, this.#keyspace);
    const unread = [...shards];
    const readers = Math.min(shards.length, concurrentShardsMax);
    yield* all(Array.from({ length: readers }, () => this.#readShards(unread)));
    const stop = this.#stop;
    if (this.#failure !== undefined) return this.#explained(this.#failure);
    if (stop === undefined) return this.#page(this.#horizon);
    if (shards.length > 1) {
      // The readers have passed scattered keys, which no cursor could name.
      this.#versions = [];
      return { ...this.#page(undefined), parts: grouped(shards) };
    }
    const end = this.#endPartAt(stop);
    const others = isBefore(end, part.end) ? [{ start: end, end: part.end }] : [];
    return { ...this.#page(this.#horizon), part: { start: part.start, end }, parts: others };
  }

  #explained(failure: Failure): Failure {
    const isLarge = this.#partialSlices >= partialSlicesMin && !this.#hasStalled && !this.#mayDivide;
    if (!isLarge || this.#context.clock.nowMs() < this.#deadlineMs) return failure;
    // The shards have kept responding, so a retry would only repeat the work.
    const detail =
      "the keys have too many versions to find the newest in one request: use order=key, a narrower prefix, a longer timeout or the header Kvorum-Parts";
    return { kind: "failed", code: "request_too_large", detail, attempts: failure.attempts };
  }

  *#readShards(shards: KeyRange[]): Procedure {
    const { position, untilMicros = Number.POSITIVE_INFINITY, limit, timeoutMs } = this.#intent;
    const continues = position?.micros !== undefined && position.micros <= untilMicros;
    const bounds = continues
      ? { at: position.micros, afterKey: position.key }
      : { at: this.#intent.untilMicros };
    for (let shard = shards.pop(); shard !== undefined; shard = shards.pop()) {
      for (let from: SliceStart | undefined = { key: shard.start }; from !== undefined;) {
        if (this.#failure !== undefined || this.#stop !== undefined) return;
        const leftMs = this.#deadlineMs - this.#context.clock.nowMs();
        const since = this.#horizon && { sinceMicros: this.#horizon.micros };
        const slice: VersionsSlice | Failure = yield* this.#read({
          from,
          end: shard.end,
          limit,
          ...bounds,
          ...since,
        });
        if (isFailure(slice)) {
          this.#failure ??= slice;
          this.#hasStalled ||= leftMs >= timeoutMs / 2;
          return;
        }
        const tookMs = leftMs - (this.#deadlineMs - this.#context.clock.nowMs());
        this.#hasStalled ||= tookMs >= Math.max(timeoutMs / 4, stalledSliceMsMin);
        this.#keepNewest(slice.versions, slice.isTruncated ? slice.versions.at(-1) : undefined);
        const next: SliceStart | undefined = slice.rest;
        if (next !== undefined) this.#partialSlices += 1;
        const isLast = next === undefined && shards.length === 0;
        if (!isLast && this.#hasWorkedEnough)
          this.#stop ??= stopAfter(from, next ?? { key: shard.end }, shard);
        from = next;
      }
    }
  }

  get #mayDivide(): boolean {
    return this.#intent.acceptsParts === true;
  }

  get #hasWorkedEnough(): boolean {
    const isLate = this.#context.clock.nowMs() >= this.#deadlineMs - this.#intent.timeoutMs / 2;
    return this.#mayDivide && (isLate || this.#partialSlices >= partSlicesMax);
  }

  /**
   * Narrows the page to what the request has passed completely.
   * @returns the encoded key at which its part ends
   */
  #endPartAt({ at: { key, micros }, isWithinKey }: Stop): Uint8Array {
    if (micros === undefined) return key;
    if (isWithinKey) {
      // No key is empty, so this position precedes all versions of its time.
      this.#keepNewest([], { micros, key: noBytes });
      return keyAfter(key);
    }
    const begun = decodeKey(key, this.#keyspace.descriptor.partition);
    this.#versions = this.#versions.filter((version) => !equalBytes(version.key, begun));
    return key;
  }

  /**
   * Merges versions into the page, as far as both are complete and the page has room.
   * @param end - the position up to which they are complete; undefined if none follow them
   */
  #keepNewest(versions: readonly ListedVersion[], end: Horizon | undefined): void {
    const [horizon] = [this.#horizon ?? [], end ?? []].flat().sort(compareNewestFirst);
    const merged = [...this.#versions, ...versions]
      .filter((version) => horizon === undefined || compareNewestFirst(version, horizon) <= 0)
      .sort(compareNewestFirst);
    let count = 0;
    let bytes = 0;
    for (const version of merged) {
      bytes += bytesOfVersion(version);
      if (count === this.#intent.limit || (count > 0 && bytes > pageBytesMax)) break;
      count += 1;
    }
    const last = count < merged.length ? merged[count - 1] : horizon;
    this.#horizon = last && { key: last.key, micros: last.micros };
    this.#versions = merged.slice(0, count);
  }

  /** @returns a slice with user keys */
  *#read(
    own: Pick<SliceParams, "from" | "end" | "at" | "limit"> & Partial<SliceParams>,
  ): Procedure<VersionsSlice | Failure> {
    const context = this.#context;
    const { inFlight, clock, stats } = context;
    const { partition, recoveredMicros = 0 } = this.#keyspace.descriptor;
    const { order, by, action, kinds, rows, range } = this.#intent;
    const sinceMicros = Math.max(this.#intent.sinceMicros ?? 0, recoveredMicros + 1);
    const keys = partition === "hash" ? range : undefined;
    const params = { order, by, action, kinds, rows, sinceMicros, keys, afterKey: undefined, ...own };
    const leftMs = this.#deadlineMs - clock.nowMs();
    this.#readsInFlight += 1;
    const slice = yield* wait<SliceOutcome>((done) =>
      new VersionsCall(context, this.#keyspace, params, leftMs, done, this.#readPermit).advance(),
    );
    this.#readsInFlight -= 1;
    if (isFailure(slice)) return slice;
    if (this.#readsInFlight === 0) this.#permit.reactivate();
    this.#readPermit.countPage(
      slice.versions.length,
      Math.max(bytesOf(slice.versions), slice.rest === undefined ? 0 : sliceWorkBytes),
    );
    const more = Math.max(0, bytesOf(this.#versions) + bytesOf(slice.versions) - this.#permit.bytes);
    if (!inFlight.grow(this.#permit, more))
      return tooBusy(stats, "router_in_flight", "this router has too many bytes in flight");
    this.#contributions.add(slice);
    this.#earliestMicros = Math.max(this.#earliestMicros, slice.earliestMicros);
    this.#isNearLimit ||= slice.isNearLimit;
    return { ...slice, versions: slice.versions.map((v) => ({ ...v, key: decodeKey(v.key, partition) })) };
  }

  #page(rest: SliceStart | undefined): VersionsPage {
    const versions = this.#versions;
    const earliestMicros = this.#earliestMicros;
    const isNearLimit = this.#isNearLimit;
    const isWhole =
      !isNearLimit && hasWholeHistory(this.#keyspace.descriptor, this.#context.clock.wallMicros());
    return {
      kind: "versions",
      versions,
      rest,
      earliestMicros,
      isNearLimit,
      isWhole,
      ...this.#contributions.all,
    };
  }
}

/** The encoded keys that contain a range of user keys. */
function spanOf(keyspace: KeyspaceDescriptor, range: KeyRange): KeyRange {
  const { partition, slots } = keyspace;
  const isOneHashedKey = partition === "hash" && equalBytes(range.end, keyAfter(range.start));
  return isOneHashedKey ? slotRange(slotOf(range.start, slots), slots) : encodedRange(keyspace, range);
}

function bytesOf(versions: readonly ListedVersion[]): number {
  return versions.reduce((sum, version) => sum + bytesOfVersion(version), 0);
}

function bytesOfVersion({ key, previous, after }: ListedVersion): number {
  return versionOverheadBytes + key.length + (previous?.value.length ?? 0) + (after?.value.length ?? 0);
}
