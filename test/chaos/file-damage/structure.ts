/**
 * The kinds of files in a data directory, and the offsets at which their structures begin.
 * @module
 */
import { basename } from "node:path";
import { align, pageOf, readFileName, readRecordHeader, recordHeaderBytes } from "#storage";

export const fileKinds = [
  "table",
  "blob",
  "MANIFEST",
  "WAL",
  "CURRENT",
  "OPTIONS",
  "journal",
  "watermark",
  "identity",
] as const;
export type FileKind = (typeof fileKinds)[number];

const patterns: Readonly<Record<FileKind, RegExp>> = {
  table: /\.sst$/,
  blob: /\.blob$/,
  MANIFEST: /MANIFEST-\d+$/,
  WAL: /\d\.log$/,
  CURRENT: /CURRENT$/,
  OPTIONS: /OPTIONS-\d+$/,
  journal: /\.journal$/,
  watermark: /^(sequence|journaled)$/,
  identity: /^identity$|IDENTITY$/,
};

/** A header, a footer or a line. */
export interface Structure {
  readonly offset: number;
  readonly bytes: number;
}

/** @param name - relative to the data directory */
export function kindOf(name: string): FileKind | undefined {
  return fileKinds.find((kind) => patterns[kind].test(name));
}

/** The structures of a file, in order. A file that has none is one as a whole. */
export function structuresOf(name: string, content: Buffer): readonly Structure[] {
  const found = structuresByKind(name, content).filter(({ offset }) => offset >= 0);
  return found.length > 0 ? found : [{ offset: 0, bytes: content.length }];
}

function structuresByKind(name: string, content: Buffer): Structure[] {
  switch (kindOf(name)) {
    case "table":
      // The index, the properties and the index of those precede the footer.
      return [1500, 150, 53].map((bytes) => ({ offset: content.length - bytes, bytes }));
    case "blob":
      return blobHeaders(content);
    case "MANIFEST":
    case "WAL":
      return logHeaders(content);
    case "journal":
      return journalHeaders(name, content);
    case "OPTIONS":
      return [...content.toString("latin1").matchAll(/^(\[|.*(version|compression)).*$/gm)].map((line) => ({
        offset: line.index,
        bytes: line[0].length,
      }));
    default:
      return [];
  }
}

/** RocksDB's logs have blocks of 32 KiB, and records of `u32 checksum | u16 length | u8 type | content`. */
export function logHeaders(content: Buffer): Structure[] {
  const [blockBytes, bytes] = [32 * 1024, 7];
  const headers: Structure[] = [];
  for (let offset = 0; offset + bytes <= content.length;) {
    headers.push({ offset, bytes });
    offset += bytes + content.readUInt16LE(offset + 4);
    const leftBytes = blockBytes - (offset % blockBytes);
    if (leftBytes < bytes) offset += leftBytes;
  }
  return headers;
}

/** A blob file has a header of 30 bytes. The header of each record, and the footer, have 32. */
function blobHeaders(content: Buffer): Structure[] {
  const bytes = 32;
  const headers: Structure[] = [{ offset: 0, bytes: 30 }];
  for (let offset = 30; offset + bytes <= content.length;) {
    headers.push({ offset, bytes });
    offset += bytes + Number(content.readBigUInt64LE(offset) + content.readBigUInt64LE(offset + 8));
  }
  return headers;
}

/**
 * Whether two blob files have a record of the same key and length at the same offset. A table identifies a
 * value by nothing else, so RocksDB reads one of these records in place of the other (ADR 104).
 */
export function haveInterchangeableBlob(first: Buffer, second: Buffer): boolean {
  const places = new Set(blobPlaces(first));
  return blobPlaces(second).some((place) => places.has(place));
}

/** A record's header starts with the lengths of its key and its value, and the key follows the header. */
function blobPlaces(content: Buffer): string[] {
  const records = blobHeaders(content).slice(1, -1);
  return records.map(({ offset, bytes }) => {
    const keyStart = offset + bytes;
    const key = content.toString("hex", keyStart, keyStart + Number(content.readBigUInt64LE(offset)));
    return `${offset}/${key}/${content.readBigUInt64LE(offset + 8)}`;
  });
}

function journalHeaders(name: string, content: Buffer): Structure[] {
  const id = readFileName(basename(name));
  const page = pageOf(content);
  const headers: Structure[] = [];
  for (let offset = 0; id !== undefined;) {
    const header = readRecordHeader(page, offset, id);
    if (header === undefined) break;
    headers.push({ offset, bytes: recordHeaderBytes });
    offset = align(offset + recordHeaderBytes + header.contentBytes);
  }
  return headers;
}
