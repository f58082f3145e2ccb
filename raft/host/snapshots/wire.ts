import { crc32 } from "node:zlib";
import {
  type Codec,
  codecOf,
  encode,
  type Field,
  FieldReader,
  type GroupId,
  ProtocolError,
  type TypeOf,
} from "#proto";
import { confProblem, type SnapshotMeta } from "#raft/core";
import { type Family, families, type Range } from "#storage";
import {
  type EntryId,
  entryIdFields,
  rangeFields,
  readEntryId,
  readRange,
  readSnapshot,
  snapshotFields,
  termMax,
} from "../log/rows.ts";

/** Rows of one family, as alternating keys and values. */
export interface RowBlock {
  readonly family: Family;
  readonly rows: readonly Uint8Array[];
}

/** The trailer of a stream. The receiver uses it to verify the snapshot and to pass it to the Raft core. */
export interface SnapshotEnd {
  readonly chunks: number;
  /** Running CRC-32 over the chunk bodies, in order. */
  readonly checksum: number;
  readonly term: number;
  readonly meta: SnapshotMeta;
  /** The ranges that the snapshot covers. It replaces all of the receiver's rows in them. */
  readonly ranges: readonly Range[];
  /** Groups that were merged into this one. The receiver removes its replicas of them. */
  readonly takenOver?: readonly GroupId[];
  /** The entries of the group's latest splits (R93). Absent if the sender has recorded none. */
  readonly splits?: readonly EntryId[];
}

/**
 * A trailer as the receiver stores it. `chunks` counts the staged ones, and `ranges` include the old ones.
 */
export interface InstallMarker extends SnapshotEnd {
  /** The ranges that have no old rows, and already have those new rows that are not staged. */
  readonly ingested: readonly Range[];
}

const records = {
  /** Messages of the `bulk` channel. The sender chooses `id`, which includes its boot id and so is unique. */
  BulkMessage: {
    tag: "kind",
    variants: {
      chunk: {
        id: "string",
        group: "uint",
        from: "positive",
        to: "positive",
        sequence: "uint",
        /** An encoded `RowBlock`. The last message has `end` instead. */
        body: "bytes?",
        end: "SnapshotEnd?",
        /** First chunk only: the snapshot's ranges, so that the receiver can reject it early (R5). */
        ranges: "Range[]?",
        /** First chunk only: the merged groups whose rows the snapshot may replace. */
        takenOver: "trailing positive[]?",
      },
      ack: { id: "string", sequence: "uint" },
      done: { id: "string" },
      refused: { id: "string", reason: "string" },
    },
  },
} as const;

type Schema = typeof records & { readonly SnapshotEnd: Field<SnapshotEnd>; readonly Range: Field<Range> };
const schema: Schema = {
  ...records,
  SnapshotEnd: { write: endFields, read: (r) => readEnd(new FieldReader(r.any(), "snapshot end")) },
  Range: { write: rangeFields, read: (r) => readRange(r.any()) },
};

export type BulkMessage = TypeOf<Schema, "BulkMessage">;
export const bulkCodec: Codec<BulkMessage> = codecOf(schema, "BulkMessage");

/**
 * Decodes the body of a chunk, which `PackedRows` encodes.
 * @throws ProtocolError
 */
export function decodeBlock(body: Uint8Array): RowBlock {
  const f = FieldReader.of(body, "snapshot rows");
  const family = families[f.integer()];
  if (family === undefined) throw new ProtocolError("snapshot rows: unknown family");
  const rows = f.list((row) => new FieldReader([row], "snapshot row").bytes());
  if (rows.length % 2 !== 0) throw new ProtocolError("snapshot rows: a key without a value");
  return { family, rows };
}

export function addChecksum(checksum: number, body: Uint8Array): number {
  return crc32(body, checksum);
}

function endFields(e: SnapshotEnd): unknown[] {
  return [
    e.chunks,
    e.checksum,
    e.term,
    snapshotFields(e.meta),
    e.ranges.map(rangeFields),
    e.takenOver ?? null,
    ...(e.splits === undefined ? [] : [e.splits.map(entryIdFields)]),
  ];
}

/** @throws ProtocolError */
function readEnd(f: FieldReader): SnapshotEnd {
  const head = {
    chunks: f.integer(),
    checksum: f.integer(),
    term: f.integer(1),
    meta: readSnapshot(f.any()),
    ranges: f.list(readRange),
  };
  const takenOver = f.optional(readGroups);
  const splits = f.optional((r) => r.list(readEntryId));
  const end: SnapshotEnd = {
    ...head,
    ...(takenOver === undefined ? {} : { takenOver }),
    ...(splits === undefined ? {} : { splits }),
  };
  if (end.term > termMax || end.meta.term > end.term) throw new ProtocolError("snapshot end: bad term");
  const problem = confProblem(end.meta.conf);
  if (problem !== undefined) throw new ProtocolError(`snapshot end: ${problem}`);
  return end;
}

function readGroups(f: FieldReader): GroupId[] {
  return f.list((id) => new FieldReader([id], "group").integer(1));
}

export function encodeMarker(marker: InstallMarker): Uint8Array {
  const noSplits = marker.splits === undefined ? [null] : [];
  return encode([...endFields(marker), ...noSplits, marker.ingested.map(rangeFields)]);
}

export function decodeMarker(bytes: Uint8Array): InstallMarker {
  const f = FieldReader.of(bytes, "install marker");
  return { ...readEnd(f), ingested: f.optional((r) => r.list(readRange)) ?? [] };
}
