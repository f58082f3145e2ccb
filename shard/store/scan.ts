import {
  compareBytes,
  dataKey,
  encodedKeyOf,
  encodeKey,
  expiryOfRow,
  keyAfter,
  type RawPage,
  rowWithoutValue,
  type ScanRequest,
  type ShardDescriptor,
  slotAt,
  slotBoundary,
  slotsOf,
} from "#proto";
import { invariant } from "#runtime";
import { keyBytes, keyText, type Range, type Rows } from "#storage";
import type { KeyOrder, Slots } from "./key-order.ts";
import { type Interval, unbounded } from "./known-keys.ts";
import { dataRange, type KeyRange } from "./owned-rows.ts";
import type { RowSource } from "./ranges.ts";
import { SlotRun, userKeyAt } from "./slot-run.ts";
import { probeBytesMax } from "./slot-spans.ts";

/**
 * Reads one page of a scan. A page is read without yielding, so it shows one state of the shard. The limits
 * keep that to a few milliseconds (R13), and the caller requests the rest.
 * @module
 */
const rowsMax = 1_000;
const bytesMax = 1024 * 1024;
/** Limits the bytes read, which include omitted values and rows after the end of the page. */
const readBytesMax = 4 * 1024 * 1024;
/** Limits the engine scans for one page. */
const seeksMax = 256;
/** Limits the further scans of slots that have more than their share of the page. */
const extensionsMax = 128;
/** Up to this many rows per slot, a point read of each row costs less than a seek in each slot. */
const pointReadsPerSlot = 4;
/** The rows that are read ahead to fill the cache of key order: in all, and at most from one slot. */
const readAheadRows = 1_024;
const readAheadRowsOfSlot = 64;

/** The offset of the encoded key in a row key. */
const encodedAt = 4;

type Found = Pick<RawPage, "rows" | "rest" | "upTo">;
type ByKeys = ScanRequest & Required<Pick<ScanRequest, "keys">>;

/**
 * @param shard - holds `start`
 * @param watermarkMs - rows whose TTL ends at or before it are left out (R26)
 * @param order - a cache that mirrors `engine`
 */
export function readPage(
  engine: RowSource,
  request: ScanRequest,
  shard: ShardDescriptor,
  watermarkMs = 0,
  order?: KeyOrder,
): Found {
  const page = readRows(engine, request, request, shard, watermarkMs, order);
  if (watermarkMs === 0 || page.rows.length > 0 || page.rest === undefined) return page;
  // With a small limit, a long run of hidden rows would otherwise take one request for every few rows.
  return readRows(engine, { ...request, limit: rowsMax, maxBytes: bytesMax }, request, shard, watermarkMs);
}

/** The earliest expiry among the rows of a page, in ms since 1970; infinite if none has a TTL. */
export function earliestExpiryMs(rows: Found["rows"]): number {
  let earliestMs = Number.POSITIVE_INFINITY;
  for (let i = 1; i < rows.length; i += 2) earliestMs = Math.min(earliestMs, expiryOfRow(rows[i]));
  return earliestMs;
}

/** Reads as much as `request` allows, and returns as much of it as `wanted` allows. */
function readRows(
  engine: RowSource,
  request: ScanRequest,
  wanted: ScanRequest,
  shard: ShardDescriptor,
  watermarkMs: number,
  order?: KeyOrder,
): Found {
  const isCut =
    shard.end.length > 0 && (request.end.length === 0 || compareBytes(shard.end, request.end) < 0);
  const { keyspace, start } = request;
  const part = { keyspace, start, end: isCut ? shard.end : request.end };
  const upTo = isCut ? shard.end : undefined;
  if (hasKeys(request)) {
    const slots = { keyspace, ...slotsOf(part, request.keys.slots) };
    const cache = isShort(request, slots) ? order : undefined;
    const known = cache === undefined ? undefined : readKnown(engine, request, slots, cache);
    if (known !== undefined) {
      const { rows, rest = known.rest } = pageOf([known.run], wanted, userKeyAt, watermarkMs);
      return { rows, rest, upTo };
    }
    const { runs, upTo: slotsLeft } = readSlots(engine, request, part, rowsAhead(cache, slots));
    if (slotsLeft === undefined) cache?.learn(slots, intervalOf(runs, request));
    const readTo = slotsLeft ?? upTo;
    return { ...pageOf(runs, wanted, userKeyAt, watermarkMs), upTo: readTo };
  }
  const { reverse } = request;
  const limit = Math.min(request.limit, rowsMax);
  const maxBytes = request.keysOnly ? readBytesMax : Math.min(request.maxBytes, bytesMax);
  const run = engine.scan(dataRange(part), { limit, maxBytes, reverse });
  return { ...pageOf([run], wanted, encodedAt, watermarkMs), upTo };
}

function hasKeys(request: ScanRequest): request is ByKeys {
  return request.keys !== undefined;
}

/** Whether the cache of key order makes the page cheaper. */
function isShort({ limit }: ScanRequest, { first, end }: Slots): boolean {
  const slots = end - first;
  return slots > 1 && slots <= seeksMax && limit <= Math.min(slots * pointReadsPerSlot, rowsMax);
}

/** The least rows to read from each slot, so that the cache of key order learns more than the page. */
function rowsAhead(cache: KeyOrder | undefined, slots: Slots): number {
  if (cache?.readsAhead(slots) !== true) return 0;
  return Math.min(Math.ceil(readAheadRows / (slots.end - slots.first)), readAheadRowsOfSlot);
}

/**
 * Reads a page by point reads, if the cache knows its keys.
 * @returns `rest`: where to resume if all of `run` fits in the page
 */
function readKnown(
  engine: RowSource,
  request: ByKeys,
  slots: Slots,
  order: KeyOrder,
): { run: Rows; rest: Uint8Array | undefined } | undefined {
  const { keyspace, keys, limit, reverse } = request;
  const { from, to } = boundsOf(request);
  const first = order.first(slots, from, to, limit, reverse);
  if (first === undefined) return undefined;
  const maxBytes = request.keysOnly ? readBytesMax : Math.min(request.maxBytes, bytesMax);
  const rows: Uint8Array[] = [];
  let bytes = 0;
  for (const text of first.keys) {
    if (bytes >= maxBytes) return { run: { rows, finished: false }, rest: undefined };
    const key = dataKey(keyspace, encodeKey(keyBytes(text), "hash", keys.slots));
    const row = engine.get("data", key);
    invariant(row !== undefined, "the cache of key order lists a key that is not stored");
    rows.push(key, row);
    bytes += key.length + row.length;
  }
  return { run: { rows, finished: true }, rest: first.rest === undefined ? undefined : keyBytes(first.rest) };
}

function boundsOf({ keys }: ByKeys): Omit<Interval, "keys"> {
  return { from: keyText(keys.start), to: keys.end.length === 0 ? unbounded : keyText(keys.end) };
}

/** The interval whose keys the runs of all slots contain completely. It ends at the first unfinished run. */
function intervalOf(runs: readonly Rows[], request: ByKeys): Interval {
  let { from, to } = boundsOf(request);
  const keys: string[] = [];
  for (const { rows, finished } of runs) {
    let key = "";
    for (let i = 0; i < rows.length; i += 2) {
      key = keyText((rows[i] as Uint8Array).subarray(userKeyAt));
      keys.push(key);
    }
    if (finished) continue;
    if (request.reverse) from = key > from ? key : from;
    else to = key < to ? `${key}\0` : to;
  }
  return { from, to, keys: keys.filter((key) => key >= from && key < to).sort() };
}

/**
 * Reads the first rows of each slot.
 * @returns `upTo`: the first slot that was not read, if a limit was reached
 */
function readSlots(
  engine: RowSource,
  request: ByKeys,
  part: KeyRange,
  ahead: number,
): { runs: readonly Rows[]; upTo?: Uint8Array } {
  const { keys, reverse, keysOnly } = request;
  const { first, end } = slotsOf(part, keys.slots);
  const limit = Math.max(rowsOfSlot(Math.min(request.limit, rowsMax), end - first), ahead);
  const pageBytes = Math.max(
    Math.ceil(1.25 * Math.min(request.maxBytes, bytesMax)),
    ahead > 0 ? bytesMax : 0,
  );
  const bytesWanted = keysOnly ? readBytesMax : Math.min(pageBytes, readBytesMax);
  const maxBytes = Math.ceil(bytesWanted / (end - first));
  const runs: Rows[] = [];
  let bytes = 0;
  let seeks = 0;
  let probedBytes = 0;
  for (let slot = first; slot < end; ) {
    if (seeks >= seeksMax || bytes >= readBytesMax) return { runs, upTo: slotBoundary(slot) };
    const run = engine.scan(slotRange(slot, request), { limit, maxBytes, reverse });
    seeks += 1;
    for (const { length } of run.rows) bytes += length;
    slot += 1;
    if (run.rows.length > 0) runs.push(run);
    else if (slot < end && probedBytes < probeBytesMax) {
      // Skip to the next key, because there may be far more slots than keys.
      const [key, row] = engine.scan(dataRange({ ...part, start: slotBoundary(slot) }), { limit: 1 }).rows;
      seeks += 1;
      probedBytes += row?.length ?? 0;
      slot = key === undefined ? end : slotAt(encodedKeyOf(key));
    }
  }
  return { runs: extendRuns(engine, request, runs, readBytesMax - bytes) };
}

/** The rows to read at first from each slot. Beyond one standard deviation, a second seek is cheaper. */
function rowsOfSlot(wanted: number, slots: number): number {
  const share = wanted / slots;
  return Math.min(wanted, Math.ceil(share + Math.sqrt(share)));
}

/**
 * Reads on in the slot whose unfinished run ends first, until the rows up to that end fill the page. Only the
 * slots that have more than their share are read twice.
 */
function extendRuns(
  engine: RowSource,
  request: ByKeys,
  runs: readonly Rows[],
  budgetBytes: number,
): readonly Rows[] {
  if (runs.every(({ finished }) => finished)) return runs;
  const { reverse, keysOnly } = request;
  // The row after the page says where the next one starts.
  const limit = Math.min(request.limit, rowsMax) + 1;
  const maxBytes = keysOnly ? readBytesMax : Math.min(request.maxBytes, bytesMax);
  const isBefore = (a: string, b: string): boolean => (reverse ? a > b : a < b);
  const slots = runs.map((run) => new SlotRun(run));
  /** The rows whose place in the page is certain. */
  const certain = { rows: 0, bytes: 0 };
  for (let seeks = 0, readBytes = 0; seeks < extensionsMax && readBytes < budgetBytes; seeks++) {
    let first: SlotRun | undefined;
    for (const slot of slots)
      if (!slot.finished && (first === undefined || isBefore(slot.last, first.last))) first = slot;
    if (first === undefined) break;
    const { last } = first;
    for (const slot of slots) slot.countWhile((key) => !isBefore(last, key), certain);
    const [rowsLeft, bytesLeft] = [limit - certain.rows, maxBytes - certain.bytes];
    if (rowsLeft <= 0 || bytesLeft <= 0) break;
    const key = first.rows.at(-2) as Uint8Array;
    const whole = slotRange(slotAt(encodedKeyOf(key)), request);
    const range = reverse ? { ...whole, end: key } : { ...whole, start: keyAfter(key) };
    // One slot may have most of the keys, as with a hash tag, so each further read of it doubles.
    const growth = 2 ** first.extensions;
    const more = engine.scan(range, {
      limit: Math.min(rowsLeft, growth * (rowsOfSlot(rowsLeft, slots.length) + 1)),
      maxBytes: Math.min(bytesLeft, Math.ceil((2 * growth * bytesLeft) / slots.length)),
      reverse,
    });
    for (const { length } of more.rows) readBytes += length;
    first.extend(more);
  }
  return slots;
}

/** The part of a slot that lies within the request's bounds. */
function slotRange(slot: number, { keyspace, keys }: ByKeys): Range {
  const boundary = slotBoundary(slot);
  const start = Buffer.concat([boundary, keys.start]);
  if (keys.end.length > 0)
    return {
      family: "data",
      start: dataKey(keyspace, start),
      end: dataKey(keyspace, Buffer.concat([boundary, keys.end])),
    };
  const end = slot === 0xffff ? new Uint8Array(0) : slotBoundary(slot + 1);
  return dataRange({ keyspace, start, end });
}

interface FoundRow {
  /** The sort key. */
  readonly key: Uint8Array;
  readonly encoded: Uint8Array;
  readonly row: Uint8Array;
}

/** Merges sorted runs into a page. It stops at a limit, or where an unfinished run may have further rows. */
function pageOf(
  runs: readonly Rows[],
  request: ScanRequest,
  keyAt: number,
  watermarkMs: number,
): Omit<Found, "upTo"> {
  const { reverse, keysOnly, strict } = request;
  const compare = reverse ? (a: Uint8Array, b: Uint8Array) => compareBytes(b, a) : compareBytes;
  // An unfinished run may continue directly after its last row.
  const ends = runs.flatMap(({ rows, finished }) =>
    finished ? [] : [(rows.at(-2) as Uint8Array).subarray(keyAt)],
  );
  const last = ends.length === 0 ? undefined : ends.reduce((a, b) => (compare(a, b) <= 0 ? a : b));
  const found = runs.flatMap((run) => rowsOf(run, keyAt));
  if (runs.length > 1) found.sort((a, b) => compare(a.key, b.key));
  const rows: Uint8Array[] = [];
  const limit = 2 * Math.min(request.limit, rowsMax);
  const maxBytes = Math.min(request.maxBytes, bytesMax);
  let bytes = 0;
  for (const { key, encoded, row } of found) {
    if (last !== undefined && compare(key, last) > 0) break;
    if (expiryOfRow(row) <= watermarkMs) continue;
    const sent = keysOnly ? rowWithoutValue(row) : row;
    bytes += encoded.length + sent.length;
    const isFull = rows.length === limit || (bytes > maxBytes && (strict || rows.length > 0));
    if (isFull) return { rows, rest: reverse ? keyAfter(key) : key };
    rows.push(encoded, sent);
  }
  return { rows, rest: last === undefined || reverse ? last : keyAfter(last) };
}

function rowsOf({ rows }: Rows, keyAt: number): FoundRow[] {
  const found: FoundRow[] = [];
  for (let i = 0; i < rows.length; i += 2) {
    const [key, row] = [rows[i] as Uint8Array, rows[i + 1] as Uint8Array];
    found.push({ key: key.subarray(keyAt), encoded: encodedKeyOf(key), row });
  }
  return found;
}
