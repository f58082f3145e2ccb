import { crc32 } from "node:zlib";

/**
 * A journal file is a sequence of records, each aligned to 8 bytes. A record is a little-endian header,
 * `[content bytes, 4][CRC-32, 4][file number, 4][synced offset, 4][oldest, 4][settled, 4]`, and the rows of
 * whole batches. The checksum covers everything after it and is seeded with the file's salt, so stale records
 * in a reused file fail it.
 * @module
 */
export const recordHeaderBytes = 24;

/** The header of a record, which also describes the state of the journal. */
export interface RecordHeader {
  readonly contentBytes: number;
  /**
   * The offset up to which this file was synced when the record was written. In the first record of a file,
   * it is instead the offset at which the records of the previous file end.
   */
  readonly syncedOffset: number;
  /** Number of the oldest file that is still needed. */
  readonly oldest: number;
  /** The base has synced the ordinary rows of all files numbered below this. */
  readonly settled: number;
}

/** The identity of a file, which is encoded in its name. */
export interface FileId {
  readonly number: number;
  /** Random for each use of a file, so that a user's value cannot be crafted to look like a record. */
  readonly salt: number;
}

export function fileName(id: FileId): string {
  return `${String(id.number).padStart(8, "0")}-${id.salt.toString(16).padStart(8, "0")}.journal`;
}

export function readFileName(name: string): FileId | undefined {
  const [, number, salt] = /^(\d{8,})-([0-9a-f]{8})\.journal$/.exec(name) ?? [];
  if (number === undefined || salt === undefined) return undefined;
  return { number: Number(number), salt: Number.parseInt(salt, 16) };
}

export function align(at: number): number {
  return Math.ceil(at / 8) * 8;
}

/** A buffer and a `DataView` of the same bytes. */
export interface Page {
  readonly bytes: Buffer;
  readonly view: DataView;
}

export function pageOf({ buffer, byteOffset, byteLength }: Uint8Array): Page {
  return {
    bytes: Buffer.from(buffer, byteOffset, byteLength),
    view: new DataView(buffer, byteOffset, byteLength),
  };
}

/** Writes the header at `at`, including the checksum of the rows that already follow it. */
export function writeRecordHeader({ bytes, view }: Page, at: number, id: FileId, head: RecordHeader): void {
  view.setUint32(at, head.contentBytes, true);
  view.setUint32(at + 8, id.number, true);
  view.setUint32(at + 12, head.syncedOffset, true);
  view.setUint32(at + 16, head.oldest, true);
  view.setUint32(at + 20, head.settled, true);
  view.setUint32(at + 4, checksum(bytes, at, id, head.contentBytes), true);
}

/** The size of the rows in the record at `at`, without validating the record. */
export function contentBytesAt({ view }: Page, at: number): number {
  return view.getUint32(at, true);
}

/** Reads the header at `at`. Returns undefined unless a complete, valid record of this file is there. */
export function readRecordHeader({ bytes, view }: Page, at: number, id: FileId): RecordHeader | undefined {
  if (at + recordHeaderBytes > bytes.length || view.getUint32(at + 8, true) !== id.number) return undefined;
  const contentBytes = view.getUint32(at, true);
  if (at + recordHeaderBytes + contentBytes > bytes.length) return undefined;
  if (view.getUint32(at + 4, true) !== checksum(bytes, at, id, contentBytes)) return undefined;
  return {
    contentBytes,
    syncedOffset: view.getUint32(at + 12, true),
    oldest: view.getUint32(at + 16, true),
    settled: view.getUint32(at + 20, true),
  };
}

function checksum(bytes: Uint8Array, at: number, id: FileId, contentBytes: number): number {
  return crc32(bytes.subarray(at + 8, at + recordHeaderBytes + contentBytes), id.salt);
}
