import {
  compareBytes,
  dataKey,
  encodedKeyOf,
  encodeKey,
  expiryOfRow,
  keyAfter,
  noBytes,
  type RawPage,
  rowWithoutValue,
  type ScanRequest,
  type ShardDescriptor,
  slotAt,
  slotBoundary,
  slotsOf,
} from "#proto";
import { keyBytes, keyText, type Range, type Rows, readEach, withReadAhead } from "#storage";
import type { KeyOrder, Slots } from "./key-order.ts";
import { type Interval, unbounded } from "./known-keys.ts";
import { dataRange, type KeyRange } from "./owned-rows.ts";
import { itemsAhead, type RowSource } from "./ranges.ts";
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

/** The slots that are fetched together before the size of their rows is known. */
const slotsAheadMin = 16;

/** The offset of the encoded key in a row key. */
const encodedAt = 4;

type Found = Pick<RawPage, "rows" | "rest" | "upTo">;
type PageLimits = Pick<ScanRequest, "limit" | "maxBytes" | "reverse" | "keysOnly">;
/** What to read from the slots of a hash keyspace. */
type ByKeys = PageLimits & Required<Pick<ScanRequest, "keyspace" | "keys">>;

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
  const part = partOf(request, shard);
  const upTo = part.end === request.end ? undefined : part.end;
  if (!hasKeys(request)) {
    const { reverse } = request;
    const limit = Math.min(request.limit, rowsMax);
    const maxBytes = request.keysOnly ? readBytesMax : Math.min(request.maxBytes, bytesMax);
    const run = engine.scan(dataRange(part), { limit, maxBytes, reverse });
    return pageOf(sortedRun(run, encodedAt, reverse), wanted, encodedAt, watermarkMs, upTo);
  }
  const slots = order && cachedSlots(request, shard);
  const known = order && slots && readKnown(engine, request, slots, order);
  if (known !== undefined) return pageOf(known, wanted, userKeyAt, watermarkMs, upTo);
  const { runs, upTo: slotsLeft } = readSlots(engine, request, part);
  const merged = mergedRun(runs, request.reverse);
  if (slots !== undefined && slotsLeft === undefined && isShort(request.limit, merged, slots)) {
    order?.learn(slots, intervalOf(runs, request));
    order?.noteMiss(slots, keyText(request.keys.start));
  }
  return pageOf(merged, wanted, userKeyAt, watermarkMs, slotsLeft ?? upTo);
}

/** The requested keys that the shard holds. */
function partOf({ keyspace, start, end }: ScanRequest, shard: ShardDescriptor): KeyRange {
  const isCut = shard.end.length > 0 && (end.length === 0 || compareBytes(shard.end, end) < 0);
  return { keyspace, start, end: isCut ? shard.end : end };
}

function hasKeys(request: ScanRequest): request is ScanRequest & ByKeys {
  return request.keys !== undefined;
}

/** The shard's slots, if the request reads all of them and the cache of key order can save seeks. */
function cachedSlots(
  { keyspace, start, end, keys }: ScanRequest & ByKeys,
  shard: KeyRange,
): Slots | undefined {
  const owned = slotsOf(shard, keys.slots);
  const count = owned.end - owned.first;
  const isWhole = slotAt(start) === owned.first && (end.length === 0 || slotAt(end) >= owned.end);
  return isWhole && count > 1 && count <= seeksMax
    ? { keyspace, first: owned.first, end: owned.end }
    : undefined;
}

function pointReadsMax({ first, end }: Slots): number {
  return Math.min((end - first) * pointReadsPerSlot, rowsMax);
}

/** Whether point reads would have been cheaper. A client's limit is often far above what its range has. */
function isShort(limit: number, { rows, rest }: Run, slots: Slots): boolean {
  return (rest === undefined ? Math.min(limit, rows.length / 2) : limit) <= pointReadsMax(slots);
}

/**
 * Reads all rows of a short count by point reads.
 * @returns undefined unless the cache knows their keys
 */
export function readKnownCount(
  engine: RowSource,
  request: ScanRequest,
  shard: ShardDescriptor,
  watermarkMs: number,
  order: KeyOrder,
): Found | undefined {
  if (!hasKeys(request)) return undefined;
  const slots = cachedSlots(request, shard);
  const known = slots && readKnown(engine, request, slots, order);
  if (known === undefined || known.rest !== undefined) return undefined;
  const { end } = partOf(request, shard);
  const page = pageOf(known, request, userKeyAt, watermarkMs, end === request.end ? undefined : end);
  return page.rest === undefined ? page : undefined;
}

/** Reports a count that has had to seek, so that the cache reads ahead if the count was short. */
export function noteCounted(
  request: ScanRequest,
  shard: ShardDescriptor,
  page: Found,
  order: KeyOrder,
): void {
  if (!hasKeys(request)) return;
  const slots = cachedSlots(request, shard);
  if (slots !== undefined && page.rows.length / 2 <= pointReadsMax(slots))
    order.noteMiss(slots, keyText(request.keys.start));
}

/**
 * Reads a short page by point reads.
 * @returns undefined if it is long, or the cache lacks its keys
 */
function readKnown(engine: RowSource, request: ByKeys, slots: Slots, order: KeyOrder): Run | undefined {
  const { keyspace, keys, limit, reverse } = request;
  const { from, to } = boundsOf(request);
  const readsMax = Math.min(limit, pointReadsMax(slots));
  const first = order.first(slots, from, to, readsMax, reverse);
  if (first === undefined || (first.rest !== undefined && limit > readsMax)) return undefined;
  const maxBytes = request.keysOnly ? readBytesMax : Math.min(request.maxBytes, bytesMax);
  const rows: Uint8Array[] = [];
  let bytes = 0;
  const rowKeyOf = (text: string): Uint8Array =>
    dataKey(keyspace, encodeKey(keyBytes(text), "hash", keys.slots));
  const readAhead = (): void =>
    readEach(itemsAhead(first.keys, rows.length / 2, bytes, maxBytes), (text) =>
      engine.get("data", rowKeyOf(text)),
    );
  for (const text of first.keys) {
    if (bytes >= maxBytes) return sortedRun({ rows, finished: false }, userKeyAt, reverse);
    const key = rowKeyOf(text);
    const row = withReadAhead(() => engine.get("data", key), readAhead);
    // The row's key depends on the request's number of slots, which the shard cannot check (R40).
    if (row === undefined) return undefined;
    rows.push(key, row);
    bytes += key.length + row.length;
  }
  return { rows, rest: first.rest === undefined ? undefined : keyBytes(first.rest) };
}

/** Reads the order of about a page of keys, from the user key `from` on. The slots are cached ones. */
export function readKeyOrder(engine: RowSource, { keyspace, first, end }: Slots, from: string): Interval {
  const keys = { start: keyBytes(from), end: noBytes, slots: end };
  const request = { keyspace, keys, limit: rowsMax, maxBytes: bytesMax, reverse: false, keysOnly: false };
  const { runs, upTo } = readSlots(engine, request, { keyspace, start: slotBoundary(first), end: noBytes });
  return upTo === undefined ? intervalOf(runs, request) : { from, to: from, keys: [] };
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
): { runs: readonly Rows[]; upTo?: Uint8Array } {
  const { keys, reverse, keysOnly } = request;
  const { first, end } = slotsOf(part, keys.slots);
  const limit = rowsOfSlot(Math.min(request.limit, rowsMax), end - first);
  const pageBytes = Math.ceil(1.25 * Math.min(request.maxBytes, bytesMax));
  const bytesWanted = keysOnly ? readBytesMax : Math.min(pageBytes, readBytesMax);
  const maxBytes = Math.ceil(bytesWanted / (end - first));
  const runs: Rows[] = [];
  let bytes = 0;
  let seeks = 0;
  let probedBytes = 0;
  const hasManySlots = end - first > seeksMax;
  let mayProbe = true;
  let slot = first;
  // Twice a slot's share usually covers the extension of its run too.
  const readAhead = (): void => {
    const slotsMax = seeks === 0 ? slotsAheadMin : (seeks * readBytesMax) / Math.max(1, bytes);
    const slots = Array.from({ length: Math.min(end - slot, seeksMax, slotsMax) }, (_, i) => slot + i);
    readEach(slots, (next) =>
      engine.scan(slotRange(next, request), { limit: 2 * limit + 1, maxBytes: 2 * maxBytes, reverse }),
    );
  };
  while (slot < end) {
    if ((hasManySlots && seeks >= seeksMax) || bytes >= readBytesMax)
      return { runs, upTo: slotBoundary(slot) };
    const run = withReadAhead(
      () => engine.scan(slotRange(slot, request), { limit, maxBytes, reverse }),
      readAhead,
    );
    seeks += 1;
    for (const { length } of run.rows) bytes += length;
    slot += 1;
    if (run.rows.length > 0) runs.push(run);
    else if (slot < end && mayProbe && probedBytes < probeBytesMax) {
      // Skip to the next key, because there may be far more slots than keys.
      const [key, row] = engine.scan(dataRange({ ...part, start: slotBoundary(slot) }), { limit: 1 }).rows;
      seeks += 1;
      probedBytes += row?.length ?? 0;
      const next = key === undefined ? end : slotAt(encodedKeyOf(key));
      // Where every slot has keys, each probe would only add a seek.
      mayProbe = hasManySlots || next > slot;
      slot = next;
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
    const rowsLeft = limit - certain.rows;
    const bytesLeft = maxBytes - certain.bytes;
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

/** Alternating row keys and rows in scan order, with no row missing between them. */
interface Run {
  readonly rows: Rows["rows"];
  /** Where to resume after the last row. Undefined if no further row exists. */
  readonly rest: Uint8Array | undefined;
}

/** @param keyAt - the offset of the sort key in a row key */
function sortedRun({ rows, finished }: Rows, keyAt: number, reverse: boolean): Run {
  if (finished) return { rows, rest: undefined };
  // An unfinished run may continue directly after its last row.
  const last = (rows.at(-2) as Uint8Array).subarray(keyAt);
  return { rows, rest: reverse ? last : keyAfter(last) };
}

/** Merges the runs of slots by user key, up to where an unfinished one may have further rows. */
function mergedRun(runs: readonly Rows[], reverse: boolean): Run {
  const found: { userKey: Uint8Array; key: Uint8Array; row: Uint8Array; endsRun: boolean }[] = [];
  for (const { rows, finished } of runs) {
    for (let i = 0; i < rows.length; i += 2) {
      const key = rows[i] as Uint8Array;
      const endsRun = !finished && i + 2 === rows.length;
      found.push({ userKey: key.subarray(userKeyAt), key, row: rows[i + 1] as Uint8Array, endsRun });
    }
  }
  const direction = reverse ? -1 : 1;
  found.sort((a, b) => direction * compareBytes(a.userKey, b.userKey));
  const rows: Uint8Array[] = [];
  for (const { key, row, endsRun } of found) {
    rows.push(key, row);
    if (endsRun) return sortedRun({ rows, finished: false }, userKeyAt, reverse);
  }
  return { rows, rest: undefined };
}

/** The live rows of a run, up to the request's limits. */
function pageOf(
  run: Run,
  request: ScanRequest,
  keyAt: number,
  watermarkMs: number,
  upTo: Uint8Array | undefined,
): Found {
  const { reverse, keysOnly, strict } = request;
  const rows: Uint8Array[] = [];
  const limit = 2 * Math.min(request.limit, rowsMax);
  const maxBytes = Math.min(request.maxBytes, bytesMax);
  let bytes = 0;
  for (let i = 0; i < run.rows.length; i += 2) {
    const key = run.rows[i] as Uint8Array;
    const row = run.rows[i + 1] as Uint8Array;
    if (expiryOfRow(row) <= watermarkMs) continue;
    const encoded = encodedKeyOf(key);
    const sent = keysOnly ? rowWithoutValue(row) : row;
    bytes += encoded.length + sent.length;
    if (rows.length === limit || (bytes > maxBytes && (strict || rows.length > 0))) {
      const next = key.subarray(keyAt);
      return { rows, rest: reverse ? keyAfter(next) : next, upTo };
    }
    rows.push(encoded, sent);
  }
  return { rows, rest: run.rest, upTo };
}
