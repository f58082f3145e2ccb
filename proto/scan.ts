import { ByteReader } from "./byte-reader.ts";
import type { ByteWriter } from "./byte-writer.ts";
import { encode, FieldReader, ProtocolError } from "./codec.ts";
import { consistencies, type ReadRefusal, type ReadTerms, readReadRefusal } from "./kv.ts";
import { decodeValueRow, type StoredValue } from "./value-row.ts";

/**
 * How routers read many keys of a shard: page by page, in either direction, by encoded keys or, in a hash keyspace, by
 * the users' own. A page holds exactly what the range held at the clock that it tells.
 *
 *     answer: u8 kind | u64 clock | u32 staleness in ms | u32 length | MessagePack of `rest` and `upTo` | rows
 *     row:    u16 length of the key | u32 length of the value's row | encoded key | the row as it is stored
 *
 * A refusal is that of any read.
 */
export interface ScanRequest extends ReadTerms {
  /** Encoded keys; the shard must hold `start`. What lies beyond it is not looked at: see `upTo`. An empty `end` is open. */
  readonly start: Uint8Array;
  readonly end: Uint8Array;
  /**
   * Of a hash keyspace: only the users' keys in these bounds, of all slots between `start` and `end`, which are slots'
   * boundaries then, and in the order of these keys. Absent: by encoded keys.
   */
  readonly keys?: {
    readonly start: Uint8Array;
    /** Empty: open. */
    readonly end: Uint8Array;
    /** The keyspace's. */
    readonly slots: number;
  };
  readonly reverse: boolean;
  /** Rows; a shard may send fewer, but not none where there are some. */
  readonly limit: number;
  /** Of rows; a first one that is larger comes all the same, unless `strict`: then `rest` says where it is. */
  readonly maxBytes: number;
  readonly strict: boolean;
  /** Without values; revision, type and expiry are there. */
  readonly keysOnly: boolean;
}

export interface ScannedRow {
  /** Encoded. */
  readonly key: Uint8Array;
  readonly stored: StoredValue;
}

export interface ScanPage {
  readonly kind: "page";
  /** In the order asked for. */
  readonly rows: readonly ScannedRow[];
  /**
   * Where the rest begins, and in reverse where it ends: the next `start` or `end`, of `keys` where there are such.
   * Absent: this was the last page.
   */
  readonly rest?: Uint8Array;
  /** From this encoded boundary on nothing was looked at: another shard has it, or it was too much for one page. */
  readonly upTo?: Uint8Array;
  /** An upper bound, on stale reads only. */
  readonly stalenessMs?: number;
}

export interface ScanResponse {
  /** The shard's; in a page, what has come with a later revision is not there, and all before it is. */
  readonly clockMicros: number;
  readonly result: ScanPage | ReadRefusal;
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
  ]);
}

/** @throws ProtocolError; keys are views */
export function decodeScanRequest(bytes: Uint8Array): ScanRequest {
  const f = FieldReader.of(bytes, "scan request");
  const [shard, version, keyspace] = [f.integer(1), f.integer(), f.integer(1)];
  const consistency = f.choice(consistencies);
  const maxStalenessMs = f.optional((r) => r.integer());
  const [minRevision, timeoutMs] = [f.integer(), f.integer()];
  const [start, end] = [f.bytes(), f.bytes()];
  const keys = f.optional((r) => readKeys(r.any()));
  return {
    ...{ shard, version, keyspace, consistency, minRevision, timeoutMs, start, end },
    ...(maxStalenessMs === undefined ? {} : { maxStalenessMs }),
    ...(keys === undefined ? {} : { keys }),
    reverse: f.boolean(),
    limit: f.integer(1),
    maxBytes: f.integer(1),
    strict: f.boolean(),
    keysOnly: f.boolean(),
  };
}

function readKeys(fields: unknown): NonNullable<ScanRequest["keys"]> {
  const f = new FieldReader(fields, "scan key range");
  return { start: f.bytes(), end: f.bytes(), slots: f.integer(1) };
}

const pageKind = 1;
/** A staleness that is not told. */
const noStaleness = 0xffffffff;

/** A page as the engine gave it. */
export interface RawPage {
  readonly clockMicros: number;
  readonly stalenessMs: number | undefined;
  /** Encoded keys and values' rows in turns. */
  readonly rows: readonly Uint8Array[];
  readonly rest: Uint8Array | undefined;
  readonly upTo: Uint8Array | undefined;
}

export function appendScanPage(
  to: ByteWriter,
  { clockMicros, stalenessMs, rows, rest, upTo }: RawPage,
): void {
  to.u8(pageKind);
  to.u64(clockMicros);
  to.u32(stalenessMs === undefined ? noStaleness : Math.min(Math.ceil(stalenessMs), noStaleness - 1));
  const bounds = encode([rest ?? null, upTo ?? null]);
  to.u32(bounds.length);
  to.bytes(bounds);
  for (let at = 0; at < rows.length; at += 2) {
    const [key, row] = [rows[at] as Uint8Array, rows[at + 1] as Uint8Array];
    to.u16(key.length);
    to.u32(row.length);
    to.bytes(key);
    to.bytes(row);
  }
}

/** @throws ProtocolError; keys and values are views */
export function readScanResponse(message: Uint8Array, start: number, end: number): ScanResponse {
  const refused = readReadRefusal(message, start, end);
  if (refused !== undefined) return refused;
  const page = new ByteReader(message.subarray(start, end), "scan page");
  if (page.u8() !== pageKind) throw new ProtocolError(`scan response: unknown kind ${message[start]}`);
  const [clockMicros, stalenessMs] = [page.u64(), page.u32()];
  const bounds = FieldReader.of(page.bytes(page.u32()), "scan bounds");
  const rest = bounds.optional((f) => f.bytes());
  const upTo = bounds.optional((f) => f.bytes());
  const rows: ScannedRow[] = [];
  while (page.left > 0) {
    const [keyBytes, rowBytes] = [page.u16(), page.u32()];
    rows.push({ key: page.bytes(keyBytes), stored: decodeValueRow(page.bytes(rowBytes)) });
  }
  return {
    clockMicros,
    result: {
      kind: "page",
      rows,
      ...(rest === undefined ? {} : { rest }),
      ...(upTo === undefined ? {} : { upTo }),
      ...(stalenessMs === noStaleness ? {} : { stalenessMs }),
    },
  };
}
