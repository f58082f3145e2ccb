import { type Consistency, keyAfter, consulKeyspace as keyspace, noBytes, prefixEnd } from "#proto";
import { Problem, problemOf } from "#router/http";
import {
  isFailure,
  type KeyRange,
  Level,
  type ReadSpec,
  type ScanIntent,
  type ScannedItem,
} from "#router/routing";
import type { CompatRequest } from "../service.ts";
import type { SharedSnapshots } from "../shared-snapshots.ts";

/** The keys that a query selects. */
export interface Selection {
  readonly range: KeyRange;
  /** True for a single key, false for a prefix. */
  readonly isSingle: boolean;
  readonly keysOnly: boolean;
  /** Lists only one level of a prefix. Not empty. */
  readonly separator?: Uint8Array;
}

/** The result of reading a selection. */
export interface State {
  readonly items: readonly ScannedItem[];
  /** The result includes every change up to this revision. */
  readonly clockMicros: number;
  readonly stalenessMs: number;
  /** Names the shard and its clock, if every page came from that one state. */
  readonly instant: string | undefined;
}

/** Consul's API has no pagination, so a larger response is rejected. */
const responseBytesMax = 16 * 1024 * 1024;
const pageBytesMax = 4 * 1024 * 1024;
const pageItemsMax = 10_000;
/**
 * The least read of a level: what one response of a shard holds, less the row that ends the page. A smaller
 * tree then needs no snapshot, and many small subtrees do not take a call each.
 */
const levelReadMin = { limit: 999, maxBytes: pageBytesMax };
/** Overhead of an item in the response, besides its key and value. */
const itemBytes = 128;

export function keySelection(key: Uint8Array): Selection {
  return { range: { start: key, end: keyAfter(key) }, isSingle: true, keysOnly: false };
}

export function prefixSelection(prefix: Uint8Array, keysOnly = false): Selection {
  return { range: { start: prefix, end: prefixEnd(prefix) ?? noBytes }, isSingle: false, keysOnly };
}

/**
 * Reads all selections as they were at one instant, so that no result shows a part of a transaction (R73).
 * That costs nothing more if the shard did not change between the first page and the last. Otherwise the
 * selections are read again in a snapshot, which no writer can invalidate.
 * @throws Problem
 */
export async function readAtOneInstant(
  request: CompatRequest,
  selections: readonly Selection[],
  snapshots: SharedSnapshots,
  consistency: Consistency = "linearizable",
): Promise<readonly State[]> {
  const readAll = (spec: ReadSpec): Promise<readonly State[]> =>
    Promise.all(selections.map((selection) => readPages(request, selection, spec)));
  const states = await readAll({ consistency });
  const isOneKey = selections.length === 1 && selections[0]?.isSingle === true;
  const isOneInstant = states.every(({ instant }) => instant !== undefined && instant === states[0]?.instant);
  if (isOneKey || isOneInstant) return states;
  request.exchange.release();
  try {
    const outcome = await snapshots.use(request.calls.leftMs, (snapshot) =>
      readAll({ consistency: "linearizable", snapshot }),
    );
    if (isFailure(outcome)) throw problemOf(outcome, "");
    return outcome;
  } catch (error) {
    if (!(error instanceof Problem && ["conflict", "snapshot_gone"].includes(error.code))) throw error;
    throw new Problem("unavailable", `the read needs a snapshot: ${error.message}`, { retryAfterMs: 1_000 });
  }
}

/**
 * Reads a selection page by page. Pages may show different states.
 * @param itemsMax - the read stops once it has more items than this
 * @throws Problem
 */
export async function readPages(
  request: CompatRequest,
  { range, keysOnly, separator }: Selection,
  spec: ReadSpec,
  itemsMax: number = Number.POSITIVE_INFINITY,
): Promise<State> {
  const items: ScannedItem[] = [];
  const instants = new Set<string | undefined>();
  let bytes = 0;
  let clockMicros = Number.MAX_SAFE_INTEGER;
  let stalenessMs = 0;
  const limit = Math.min(pageItemsMax, itemsMax + 1);
  const intent = { keyspace, ...spec, keysOnly, reverse: false, limit, maxBytes: pageBytesMax };
  const level = separator && new Level(range.start, separator, levelReadMin);
  for (let rest: KeyRange | undefined = range; rest !== undefined && items.length <= itemsMax;) {
    const next: Omit<ScanIntent, "timeoutMs"> = { ...intent, range: rest };
    const rows = await request.calls.scan(level?.narrow(next) ?? next);
    const page = level?.collapse(rows, next) ?? rows;
    const more = page.items.reduce((sum, item) => sum + sizeOf(item), 0);
    bytes += more;
    if (bytes > responseBytesMax)
      throw new Problem("request_too_large", `the response would exceed ${responseBytesMax} bytes`);
    reserve(request, more);
    items.push(...(level === undefined ? page.items : page.items.map(nameOnly)));
    // A change between two pages may be missed, so only the earliest clock of all pages is guaranteed.
    clockMicros = Math.min(clockMicros, page.clockMicros);
    stalenessMs = Math.max(stalenessMs, page.stalenessMs ?? 0);
    const isOneState = page.isMixed !== true && page.shards.length === 1;
    instants.add(isOneState ? `${page.shards[0]} ${page.clockMicros}` : undefined);
    rest = page.rest === undefined ? undefined : { start: page.rest, end: range.end };
  }
  return { items, clockMicros, stalenessMs, instant: instants.size === 1 ? [...instants][0] : undefined };
}

/**
 * Reserves memory for a part of the response (R41).
 * @throws Problem too_busy
 */
export function reserve({ exchange, backend }: CompatRequest, bytes: number): void {
  if (!exchange.reserve(bytes, backend.limits().maxInflightBytes))
    throw new Problem("too_busy", "too many bytes are in flight on this node", {
      rejectedBy: "request_bodies",
      retryAfterMs: 200,
    });
}

/** Copies the key, because a view would keep all the skipped rows of its response in memory (R41). */
function nameOnly({ key, stored }: ScannedItem): ScannedItem {
  return { key: Uint8Array.from(key), stored: { ...stored, value: noBytes } };
}

/** Estimates the item's size in a response. Base64 makes a value a third longer. */
export function sizeOf({ key, stored }: ScannedItem): number {
  return itemBytes + key.length + Math.ceil(stored.value.length * 1.34);
}
