import { ByteReader } from "../codec/byte-reader.ts";
import type { ByteWriter } from "../codec/byte-writer.ts";
import { encode, FieldReader, ProtocolError } from "../codec/msgpack.ts";
import { readU16, readU32 } from "../codec/numbers.ts";
import { decodeValueRow, type StoredValue } from "../keys/value-row.ts";
import {
  consistencies,
  pastFields,
  type ReadRejection,
  readPast,
  readReadRejection,
  type ShardReadParams,
} from "./kv.ts";

/**
 * Requests one page of a shard's keys, in either direction. The order is by encoded key or, in a hash
 * keyspace, optionally by user key. A page is a snapshot of its range at the clock that it reports.
 *
 * ```
 * response: u8 kind | u64 clock | u32 staleness in ms | u32 length | MessagePack [rest, upTo, count] | rows
 * row:      u16 key length | u32 stored row length | encoded key | stored row
 * ```
 *
 * A rejection has the same format as for any read.
 */
export interface ScanRequest extends ShardReadParams {
  /**
   * Encoded keys; an empty `end` is unbounded. The shard must own `start`. Keys beyond the shard are not
   * read; see `upTo`.
   */
  readonly start: Uint8Array;
  readonly end: Uint8Array;
  /**
   * For a hash keyspace: returns only the user keys in these bounds, in user key order, from all slots
   * between `start` and `end`, which must be slot boundaries. If absent, the order is by encoded key.
   */
  readonly keys?: {
    readonly start: Uint8Array;
    /** Empty means unbounded. */
    readonly end: Uint8Array;
    /** The keyspace's number of slots. */
    readonly slots: number;
  };
  readonly reverse: boolean;
  /** Maximum number of rows. A shard may return fewer, but at least one if there are any. */
  readonly limit: number;
  /**
   * Size limit of the rows. An oversized first row is still returned, unless `strict` is set; `rest` then
   * points to it.
   */
  readonly maxBytes: number;
  readonly strict: boolean;
  /** Omits the values. Revision, content type and expiry are still returned. */
  readonly keysOnly: boolean;
  /** Requests `count` in place of the rows. */
  readonly countOnly?: boolean | undefined;
}

export interface ScannedRow {
  /** The encoded key. */
  readonly key: Uint8Array;
  readonly stored: StoredValue;
}

export interface ScanPage {
  readonly kind: "page";
  /** In the requested order. */
  readonly rows: readonly ScannedRow[];
  /**
   * Where to resume: the next `start`, or the next `end` in reverse. It is a bound of `keys` if the request
   * had them. Absent on the last page.
   */
  readonly rest?: Uint8Array;
  /**
   * Nothing was read from this encoded boundary on, because another shard owns it or it was too much for one
   * page.
   */
  readonly upTo?: Uint8Array;
  /** For `countOnly`. There is then no `rest`, and `upTo` may be any encoded key. */
  readonly count?: number;
  /** An upper bound, on stale reads only. */
  readonly stalenessMs?: number;
}

export interface ScanResponse {
  /** The shard's clock. A page reflects all writes up to this revision and none after it. */
  readonly clockMicros: number;
  readonly result: ScanPage | ReadRejection;
}

export function encodeScanRequest(r: ScanRequest): Uint8Array {
  return encode([
    r.shard,
    r.version,
    r.keyspace,
    r.consistency,
    r.maxStalenessMs ?? null,
    r.minRevision,
    Math.ceil(r.timeoutMs),
    r.start,
    r.end,
    r.keys === undefined ? null : [r.keys.start, r.keys.end, r.keys.slots],
    r.reverse,
    r.limit,
    r.maxBytes,
    r.strict,
    r.keysOnly,
    ...trailingFields(r),
  ]);
}

function trailingFields({ cut, past, countOnly, reportsLock }: ScanRequest): readonly unknown[] {
  const state = past === undefined ? [cut ?? null, null] : [null, pastFields(past)];
  if (reportsLock === true) return [...state, countOnly ?? null, null, true];
  if (countOnly === true) return [...state, true];
  return past !== undefined ? state : cut === undefined ? [] : [cut];
}

/** @throws ProtocolError; keys are views */
export function decodeScanRequest(bytes: Uint8Array): ScanRequest {
  const f = FieldReader.of(bytes, "scan request");
  const shard = f.integer(1);
  const version = f.integer();
  const keyspace = f.integer(1);
  const consistency = f.choice(consistencies);
  const maxStalenessMs = f.optional((r) => r.integer());
  const minRevision = f.integer();
  const timeoutMs = f.integer();
  const start = f.bytes();
  const end = f.bytes();
  const keys = f.optional((r) => readKeys(r.any()));
  const request = {
    shard,
    version,
    keyspace,
    consistency,
    minRevision,
    timeoutMs,
    start,
    end,
    ...(maxStalenessMs === undefined ? {} : { maxStalenessMs }),
    ...(keys === undefined ? {} : { keys }),
    reverse: f.boolean(),
    limit: f.integer(1),
    maxBytes: f.integer(1),
    strict: f.boolean(),
    keysOnly: f.boolean(),
    cut: f.optional((r) => r.text()),
    past: f.optional(readPast),
    countOnly: f.optional((r) => r.boolean()),
  };
  // This field is unused, and always null.
  f.any();
  return { ...request, reportsLock: f.optional((r) => r.boolean()) };
}

function readKeys(fields: unknown): NonNullable<ScanRequest["keys"]> {
  const f = new FieldReader(fields, "scan key range");
  return { start: f.bytes(), end: f.bytes(), slots: f.integer(1) };
}

const pageKind = 1;
/** The two lengths before a row. */
const rowHeadBytes = 6;
/** Means that no staleness is reported. */
const noStaleness = 0xffffffff;

/** A page with its rows in their stored format. */
export interface RawPage {
  readonly clockMicros: number;
  readonly stalenessMs: number | undefined;
  /** Alternating encoded keys and stored rows. */
  readonly rows: readonly Uint8Array[];
  readonly rest: Uint8Array | undefined;
  readonly upTo: Uint8Array | undefined;
  readonly count?: number | undefined;
}

export function appendScanPage(
  to: ByteWriter,
  { clockMicros, stalenessMs, rows, rest, upTo, count }: RawPage,
): void {
  to.u8(pageKind);
  to.u64(clockMicros);
  to.u32(stalenessMs === undefined ? noStaleness : Math.min(Math.ceil(stalenessMs), noStaleness - 1));
  const bounds = encode([rest ?? null, upTo ?? null, ...(count === undefined ? [] : [count])]);
  to.u32(bounds.length);
  to.bytes(bounds);
  to.reserve(rows.reduce((sum, { length }) => sum + length, (rows.length / 2) * rowHeadBytes));
  for (let at = 0; at < rows.length; at += 2) {
    const key = rows[at] as Uint8Array;
    const row = rows[at + 1] as Uint8Array;
    to.u16(key.length);
    to.u32(row.length);
    to.bytes(key);
    to.bytes(row);
  }
}

/** @throws ProtocolError; keys and values are views */
export function readScanResponse(message: Uint8Array, start: number, end: number): ScanResponse {
  const rejected = readReadRejection(message, start, end);
  if (rejected !== undefined) return rejected;
  const page = new ByteReader(message.subarray(start, end), "scan page");
  if (page.u8() !== pageKind) throw new ProtocolError(`scan response: unknown kind ${message[start]}`);
  const clockMicros = page.u64();
  const stalenessMs = page.u32();
  const bounds = FieldReader.of(page.bytes(page.u32()), "scan bounds");
  const rest = bounds.optional((f) => f.bytes());
  const upTo = bounds.optional((f) => f.bytes());
  const count = bounds.optional((f) => f.integer());
  const rows = readRows(page.bytes(page.remaining));
  return {
    clockMicros,
    result: {
      kind: "page",
      rows,
      ...(rest === undefined ? {} : { rest }),
      ...(upTo === undefined ? {} : { upTo }),
      ...(count === undefined ? {} : { count }),
      ...(stalenessMs === noStaleness ? {} : { stalenessMs }),
    },
  };
}

/** Reads by offsets, because creating a view is most of a row's cost. */
function readRows(bytes: Uint8Array): ScannedRow[] {
  const rows: ScannedRow[] = [];
  for (let at = 0; at < bytes.length;) {
    const keyAt = at + rowHeadBytes;
    if (keyAt > bytes.length) throw new ProtocolError("scan page: truncated");
    const rowAt = keyAt + readU16(bytes, at);
    const end = rowAt + readU32(bytes, at + 2);
    if (end > bytes.length) throw new ProtocolError("scan page: truncated");
    rows.push({ key: bytes.subarray(keyAt, rowAt), stored: decodeValueRow(bytes, rowAt, end) });
    at = end;
  }
  return rows;
}
