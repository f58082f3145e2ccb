import { keyspaceMethod, snapshotMethods } from "../arguments/arguments.ts";
import { addChecks } from "../arguments/check.ts";
import { msOf, spanOf } from "../arguments/duration.ts";
import { KvorumError } from "../base/errors.ts";
import { releaseMsMax, type Stage } from "../base/handles.ts";
import { isolatesRequests } from "../base/sharing.ts";
import type {
  Call,
  Delimited,
  Duration,
  Entry,
  Key,
  Keys,
  Level,
  OnInvalid,
  Range,
  Scan,
  ScanOptions,
  Value,
} from "../base/types.ts";
import { sleep } from "../base/within.ts";
import type { Caller } from "../requests/caller.ts";
import { callJson, jsonPost, type Space } from "../requests/space.ts";
import { boundsOf, isEmpty } from "../values/bounds.ts";
import { toJson } from "../values/bytes.ts";
import type { Codec } from "../values/codec.ts";
import { KeyPrefix } from "../values/ranges.ts";

/** Options of `snapshot`. */
export interface SnapshotOptions extends Call {
  /** The keyspaces to cover. Default: the client's. */
  readonly keyspaces?: readonly string[];
  /** Covers only the keys with this prefix from `start` to `end`. Fewer shards may then take part. */
  readonly prefix?: Key;
  /** Inclusive. */
  readonly start?: Key;
  /** Exclusive. */
  readonly end?: Key;
  /** How long the snapshot stays open after it is dropped or this process ends. Default: 1 min. */
  readonly ttl?: Duration;
}

/** @inline */
type SnapshotScanOptions = Omit<ScanOptions, "consistency" | "at">;

/**
 * Reads keys as they were at a snapshot. Each method works like that of {@link Keys}, and throws
 * `snapshot_gone` once the snapshot is closed or expired.
 */
export interface SnapshotKeys<T> {
  /** Like `Keys.at`. */
  at(prefix: string): SnapshotKeys<T>;
  at<U>(prefix: string, codec: Codec<U>): SnapshotKeys<U>;
  count(range: Range, options?: Call): Promise<number>;
  get(key: Key, options?: Call): Promise<Entry<T> | null>;
  getMany<const K extends readonly Key[]>(
    keys: K,
    options?: Call & OnInvalid,
  ): Promise<{ [I in keyof K]: Entry<T> | null }>;
  scan(
    range: Range,
    options: SnapshotScanOptions & { readonly keysOnly: true; readonly delimiter?: never },
  ): Scan<undefined>;
  scan(
    range: Range,
    options: SnapshotScanOptions & Delimited & { readonly keysOnly: true },
  ): Level<undefined>;
  scan(range: Range, options: SnapshotScanOptions & Delimited): Level<T>;
  scan(range: Range, options?: SnapshotScanOptions): Scan<T>;
}

/** One keyspace at a snapshot. */
export interface SnapshotKeyspace<T = Value> extends SnapshotKeys<T> {}

/**
 * The state of all shards at one point in time. It renews itself until it is closed or the program drops it,
 * and does not keep the process alive. It reads keys with the methods of {@link SnapshotKeys}.
 */
export interface Snapshot<T = Value> extends SnapshotKeyspace<T>, AsyncDisposable {
  /** Any client can read the snapshot with `consistency: { snapshot: id }`. */
  readonly id: string;
  /** Reads another of the snapshot's `keyspaces`. */
  keyspace(name: string): SnapshotKeyspace<T>;
  /** Deletes the snapshot. Never throws: a snapshot that cannot be deleted expires. */
  close(): Promise<void>;
}

/**
 * @param keysOf - returns the keys of a keyspace under the scope of the space
 * @param handles - absent for the snapshot of a transaction, which closes it itself
 */
export async function openSnapshot<T>(
  { caller, keyspace: name, scope }: Space,
  keysOf: (keyspace: string) => Keys<T>,
  { keyspaces = [name], prefix, start, end, ttl = 60_000, ...call }: SnapshotOptions,
  handles?: Stage,
): Promise<Snapshot<T>> {
  handles?.checkOpen();
  const view = new KeyPrefix(scope);
  const whole = (key: Key | undefined) => (key?.length ? view.wholeKey(key) : key);
  const covered = scopeOf(scope === "" ? prefix : view.wholeKey(prefix ?? ""), whole(start), whole(end));
  const request = jsonPost("/v1/snapshots", { keyspaces, ...covered, ttl: spanOf(ttl) });
  const { id } = await callJson<{ id: string }>(caller, request, call);
  // Every method and every scan refers to this object, so it is collected only after the program has dropped
  // them all.
  const held: Held = { snapshot: id };
  const control = new AbortController();
  // On workerd, which may lack `WeakRef`, the renewals end with the request.
  const weak = isolatesRequests() ? undefined : new WeakRef(held);
  const closeById = closeSnapshot.bind(undefined, caller, control);
  const remove = handles?.add(closeById.bind(undefined, id, releaseMsMax));
  void caller.tracer.untraced(() => keepOpen(caller, id, weak, msOf(ttl), control.signal)).then(remove);
  const close = (): Promise<void> => closeById(held.snapshot);
  const keyspace = (other: string): SnapshotKeyspace<T> => keysAt(keysOf(other), held, caller);
  const snapshot = { ...keyspace(name), id, keyspace, close, [Symbol.asyncDispose]: close };
  return addChecks(snapshot, "snapshot.", () => caller, { throwing: keyspaceMethod });
}

/**
 * No closure of `openSnapshot`, which in the client's list of handles would keep a dropped snapshot alive.
 */
async function closeSnapshot(
  caller: Caller,
  control: AbortController,
  id: string,
  timeout?: number,
): Promise<void> {
  control.abort();
  await caller.call({ method: "DELETE", path: `/v1/snapshots/${id}` }, { timeout }).catch(() => {});
}

/**
 * Servers take a prefix or bounds, but not both, and no empty range. The scope of an empty intersection is
 * one key.
 */
function scopeOf(prefix: Key | undefined, start: Key | undefined, end: Key | undefined): object {
  const bound = (key: Key | undefined) => (key === undefined ? key : toJson(key));
  if (prefix === undefined || (start ?? end) === undefined)
    return { prefix: bound(prefix), start: bound(start), end: bound(end) };
  const both = boundsOf({ prefix, start: start ?? "", end: end ?? "" });
  const covered = isEmpty(both) ? boundsOf({ key: both.start }) : both;
  return { start: bound(covered.start), end: bound(covered.end) };
}

/** The `consistency` of a snapshot's reads. */
interface Held {
  readonly snapshot: string;
}

/** A scan has only a copy of its options, and must keep its snapshot open while it is paused. */
const heldByScans = new WeakMap<object, Held>();

/**
 * Renews a snapshot until `signal` aborts, the snapshot is gone, or the program has dropped it: `held` was
 * collected, and the client has not read by the id for a whole TTL. The wait between two renewals does not
 * keep the process alive.
 */
async function keepOpen(
  caller: Caller,
  id: string,
  held: WeakRef<Held> | undefined,
  ttlMs: number,
  signal: AbortSignal,
): Promise<void> {
  const { seams, snapshotReadMs } = caller;
  const weakly = { after: (delayMs: number, run: () => void) => seams.after(delayMs, run, false, true) };
  const renew = { method: "POST", path: `/v1/snapshots/${id}/renew` } as const;
  const timeout = Math.min(caller.timeoutMs({}), (2 * ttlMs) / 3);
  snapshotReadMs.set(id, -Infinity);
  try {
    for (let waitMs = ttlMs / 3; ;) {
      await sleep(weakly, waitMs, signal);
      const startMs = seams.nowMs();
      if (held && !held.deref() && startMs - (snapshotReadMs.get(id) ?? 0) > ttlMs) return;
      await caller.call(renew, { signal, timeout }).catch((error: unknown) => {
        if (signal.aborted || KvorumError.is(error, "snapshot_gone")) throw error;
      });
      // Even after a slow renewal there is a wait, in which the process can exit.
      waitMs = Math.max(ttlMs / 30, startMs + ttlMs / 3 - seams.nowMs());
    }
  } catch {
    // The next read reports a snapshot that is gone.
  } finally {
    snapshotReadMs.delete(id);
  }
}

function keysAt<T>(keys: Keys<T>, consistency: Held, caller: Caller): SnapshotKeys<T> {
  const scan = (range: Range, options?: SnapshotScanOptions) => {
    const pages = keys.scan(range, { ...options, consistency });
    heldByScans.set(pages, consistency);
    return pages;
  };
  const reads: SnapshotKeys<T> = {
    at: (...view: [string]) => keysAt(keys.at(...view), consistency, caller),
    get: (key, options) => keys.get(key, { ...options, consistency }),
    getMany: (many, options) => keys.getMany(many, { ...options, consistency }),
    count: (range, options) => keys.count(range, { ...options, consistency }),
    scan: scan as SnapshotKeys<T>["scan"],
  };
  return addChecks(reads, "snapshot.", () => caller, snapshotMethods);
}
