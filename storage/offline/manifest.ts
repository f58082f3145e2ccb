/**
 * Decodes the records of RocksDB's MANIFEST. Each is an edit of the set of files: a list of tagged fields.
 * @module
 */
import { StorageError } from "../contract/errors.ts";

const tags = {
  comparator: 1,
  logNumber: 2,
  nextFileNumber: 3,
  lastSequence: 4,
  compactCursor: 5,
  deletedTable: 6,
  previousLogNumber: 9,
  logNumberToKeep: 10,
  newTable: 103,
  column: 200,
  newColumn: 201,
  columnMax: 203,
  atomicGroup: 300,
  newBlobFile: 400,
  blobGarbage: 401,
} as const;
/** A tag with this bit has a field that starts with its length, and that a reader may ignore. */
const optionalTagBit = 1 << 13;
/** RocksDB appends a sequence number and a type to each key. */
const keySuffixBytes = 8;

export interface Table {
  readonly number: number;
  readonly column: number;
  readonly level: number;
  readonly firstKey: Buffer;
  readonly lastKey: Buffer;
}

export interface Manifest {
  /** The records, without those of an atomic group that is incomplete. */
  readonly records: readonly Buffer[];
  readonly tables: readonly Table[];
  readonly columnNames: ReadonlyMap<number, string>;
  /** The highest sequence number that was flushed to a table. */
  readonly lastSequence: number;
}

interface Edit {
  column: number;
  columnName?: string;
  lastSequence: number;
  /** The number of later edits that take effect together with this one. */
  remaining: number;
  readonly deleted: number[];
  readonly added: Omit<Table, "column">[];
}

/** @throws StorageError `open_failed` if a record has an unknown field */
export function decodeManifest(all: readonly Buffer[]): Manifest {
  const edits = all.map(decodeEdit);
  const count = edits.findLastIndex(({ remaining }) => remaining === 0) + 1;
  const tables = new Map<number, Table>();
  const columnNames = new Map<number, string>();
  let lastSequence = 0;
  for (const edit of edits.slice(0, count)) {
    const { column, columnName } = edit;
    if (columnName !== undefined) columnNames.set(column, columnName);
    for (const number of edit.deleted) tables.delete(number);
    for (const table of edit.added) tables.set(table.number, { ...table, column });
    lastSequence = Math.max(lastSequence, edit.lastSequence);
  }
  return { records: all.slice(0, count), tables: [...tables.values()], columnNames, lastSequence };
}

/** The record that removes a table from the database. */
export function encodeDeletion({ column, level, number }: Table): Buffer {
  return Buffer.from([tags.deletedTable, level, number, tags.column, column].flatMap(varintOf));
}

function varintOf(value: number): number[] {
  return value < 128 ? [value] : [128 + (value % 128), ...varintOf(Math.floor(value / 128))];
}

function decodeEdit(record: Buffer): Edit {
  const edit: Edit = { column: 0, lastSequence: 0, remaining: 0, deleted: [], added: [] };
  for (const fields = new Fields(record); !fields.isAtEnd;) decodeField(fields.number(), fields, edit);
  return edit;
}

function decodeField(tag: number, fields: Fields, edit: Edit): void {
  switch (tag) {
    case tags.lastSequence:
      edit.lastSequence = fields.number();
      return;
    case tags.column:
      edit.column = fields.number();
      return;
    case tags.newColumn:
      edit.columnName = fields.bytes().toString();
      return;
    case tags.atomicGroup:
      edit.remaining = fields.number();
      return;
    case tags.deletedTable:
      fields.skip("number");
      edit.deleted.push(fields.number());
      return;
    case tags.newTable:
      edit.added.push(decodeTable(fields));
      return;
    case tags.newBlobFile:
      fields.skip("number", "number", "number", "bytes", "bytes");
      return fields.skipExtensions(0);
    case tags.blobGarbage:
      fields.skip("number", "number", "number");
      return fields.skipExtensions(0);
    case tags.compactCursor:
      return fields.skip("number", "bytes");
    case tags.comparator:
      return fields.skip("bytes");
    case tags.logNumber:
    case tags.nextFileNumber:
    case tags.previousLogNumber:
    case tags.logNumberToKeep:
    case tags.columnMax:
      return fields.skip("number");
    default:
      if ((tag & optionalTagBit) !== 0) return fields.skip("bytes");
      throw new StorageError("open_failed", `RocksDB's MANIFEST has the unknown field ${tag}`);
  }
}

function decodeTable(fields: Fields): Omit<Table, "column"> {
  const level = fields.number();
  const number = fields.number();
  // The size of the file.
  fields.skip("number");
  const firstKey = fields.bytes().subarray(0, -keySuffixBytes);
  const lastKey = fields.bytes().subarray(0, -keySuffixBytes);
  // The lowest and the highest sequence number.
  fields.skip("number", "number");
  fields.skipExtensions(1);
  return { level, number, firstKey, lastKey };
}

/** Reads variable-length integers, and byte strings that start with their length. */
class Fields {
  readonly #record: Buffer;
  #at = 0;

  constructor(record: Buffer) {
    this.#record = record;
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#record.length;
  }

  number(): number {
    let value = 0;
    for (let factor = 1; ; factor *= 128) {
      const byte = this.#record[this.#at++];
      if (byte === undefined) throw new StorageError("open_failed", "RocksDB's MANIFEST has a short record");
      value += (byte % 128) * factor;
      if (byte < 128) return value;
    }
  }

  bytes(): Buffer {
    const length = this.number();
    this.#at += length;
    return this.#record.subarray(this.#at - length, this.#at);
  }

  skip(...kinds: readonly ("number" | "bytes")[]): void {
    for (const kind of kinds) this[kind]();
  }

  skipExtensions(endTag: number): void {
    while (this.number() !== endTag) this.bytes();
  }
}
