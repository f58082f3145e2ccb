/**
 * The blocks of a version log (ADR 129): `tag | keyspace | escaped start of the section | f64 revision` → the
 * records of consecutive puts, in the order of their revisions. No record's revision exceeds that in the key,
 * and all exceed that in the key of the previous block.
 *
 * ```
 * u16 length of the record | u16 length of the key | u32 revision minus commit time | key | version
 * ```
 * The version has the layout of a keyed one (`versions.ts`).
 * @module
 */
import { concatBytes, metaTags, noBytes, ProtocolError, revisionOfRow, uintAt } from "#proto";
import { invariant } from "#runtime";
import type { Range } from "#storage";
import { savedRow } from "./past-rows.ts";
import { encodedVersionBytes, revisionOfVersion, type Version, writeVersion } from "./versions.ts";

/**
 * Only a block of one record is larger. Each turn rewrites the open block, so it is small, and it stays out
 * of RocksDB's blob files. Part of the log's meaning (R11), like the other limits of this file.
 */
export const blockBytesMax = 2_000;
/** A read follows several records of a key, so a larger version is keyed (R13). */
const recordBytesMax = 8 * 1024;
const lagMicrosMax = 2 ** 32 - 1;
/** One overwrite in 2 to this power is an anchor. */
const anchorBits = 4;
const keyAt = 8;

/** A change of an encoded key, at its commit time. */
export interface KeyChange {
  readonly key: Uint8Array;
  readonly micros: number;
  readonly version: Version;
}

/** One put in a block. */
export class LogRecord {
  readonly revision: number;
  readonly bytes: Uint8Array;

  constructor(bytes: Uint8Array, revision: number) {
    this.bytes = bytes;
    this.revision = revision;
  }

  /** The commit time. */
  get micros(): number {
    return this.revision - uintAt(this.bytes, 4, 4);
  }

  /** Encoded; a view. */
  get key(): Uint8Array {
    return this.bytes.subarray(keyAt, versionAt(this.bytes, 0));
  }

  /** The encoded version; a view. */
  get value(): Uint8Array {
    return this.bytes.subarray(versionAt(this.bytes, 0));
  }
}

function versionAt(block: Uint8Array, at: number): number {
  return at + keyAt + uintAt(block, at + 2, 2);
}

export function recordBytesOf(key: Uint8Array, version: Version): number {
  return keyAt + key.length + encodedVersionBytes(version);
}

/**
 * Whether a version belongs in the log. Only a put qualifies, because only its row names it, by the revision.
 * The anchors stay keyed, so that a read follows 16 records on average, however many versions a key has. A
 * key's first change in the window needs none, because no read follows its chain further.
 * @param sinceMicros - the start of the window
 */
export function isLoggable({ key, micros, version }: KeyChange, sinceMicros: number): boolean {
  const { kind, revision, previous } = version;
  if (kind !== "put" || (isAnchor(revision) && revisionOfRow(previous) > sinceMicros)) return false;
  const lagMicros = revision - micros;
  return lagMicros >= 0 && lagMicros <= lagMicrosMax && recordBytesOf(key, version) <= recordBytesMax;
}

/** Mixes the revision's low 32 bits, so that writes at regular intervals meet anchors at the usual rate. */
function isAnchor(revision: number): boolean {
  const once = Math.imul(revision ^ (revision >>> 16), 0x85ebca6b);
  return Math.imul(once ^ (once >>> 13), 0xc2b2ae35) >>> (32 - anchorBits) === 0;
}

/** Writes a record of `recordBytesOf` bytes. */
export function writeRecord(
  block: Buffer,
  at: number,
  key: Uint8Array,
  commitMicros: number,
  version: Version,
): void {
  block.writeUInt16BE(recordBytesOf(key, version), at);
  block.writeUInt16BE(key.length, at + 2);
  block.writeUInt32BE(version.revision - commitMicros, at + 4);
  block.set(key, at + keyAt);
  writeVersion(block, at + keyAt + key.length, version);
}

/** The same put with another version. */
export function withVersion(record: LogRecord, version: Version): LogRecord {
  const bytes = Buffer.allocUnsafe(recordBytesOf(record.key, version));
  writeRecord(bytes, 0, record.key, record.micros, version);
  return new LogRecord(bytes, record.revision);
}

/** @throws ProtocolError; the records are views */
export function recordsOf(block: Uint8Array): LogRecord[] {
  const records: LogRecord[] = [];
  for (let at = 0; at < block.length; at = recordEnd(block, at)) records.push(recordAt(block, at));
  return records;
}

/**
 * The first record from a revision on. It creates no object for the others, because a read follows many.
 * @throws ProtocolError; the record is a view
 */
export function firstRecordFrom(block: Uint8Array, revision: number): LogRecord | undefined {
  for (let at = 0; at < block.length; at = recordEnd(block, at))
    if (revisionAt(block, at) >= revision) return recordAt(block, at);
  return undefined;
}

function recordAt(block: Uint8Array, at: number): LogRecord {
  return new LogRecord(block.subarray(at, recordEnd(block, at)), revisionAt(block, at));
}

function revisionAt(block: Uint8Array, at: number): number {
  return revisionOfVersion(block, versionAt(block, at), recordEnd(block, at));
}

function recordEnd(block: Uint8Array, at: number): number {
  const end = at + uintAt(block, at, 2);
  if (end > block.length) throw new ProtocolError("block of a version log: truncated");
  return end;
}

export function blockOf(records: readonly LogRecord[]): Buffer {
  return Buffer.concat(records.map(({ bytes }) => bytes));
}

/** A copy of a block without one of its records, or with another in its place. */
export function withReplaced(block: Uint8Array, revision: number, replacement?: LogRecord): Uint8Array {
  const record = firstRecordFrom(block, revision);
  invariant(record?.revision === revision, "only a record that was found is edited");
  const start = record.bytes.byteOffset - block.byteOffset;
  const rest = block.subarray(start + record.bytes.length);
  return concatBytes(block.subarray(0, start), replacement?.bytes ?? noBytes, rest);
}

/** Groups consecutive records into full blocks. */
export function packed(records: readonly LogRecord[]): LogRecord[][] {
  const blocks: LogRecord[][] = [];
  let freeBytes = 0;
  for (const record of records) {
    if (record.bytes.length > freeBytes) {
      blocks.push([]);
      freeBytes = blockBytesMax;
    }
    blocks.at(-1)?.push(record);
    freeBytes -= record.bytes.length;
  }
  return blocks;
}

/** @param sectionStart - an encoded key */
export function blockRow(keyspace: number, sectionStart: Uint8Array, revision: number): Uint8Array {
  return savedRow(metaTags.shardVersionBlocks, keyspace, sectionStart, revision);
}

/** The blocks of a section whose keys have revisions from `first` to `last`. */
export function blocksBetween(
  keyspace: number,
  sectionStart: Uint8Array,
  first: number,
  last: number,
): Range {
  const start = blockRow(keyspace, sectionStart, first);
  return { family: "meta", start, end: blockRow(keyspace, sectionStart, last + 1) };
}
