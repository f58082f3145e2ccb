import { type Codec, codecOf, type TypeOf } from "../codec/schema.ts";

/** The RPC method by which the placement leader reads a node's disk usage or starts a compaction. */
export const nodeStorageMethod = 17;

const schema = {
  StorageRequest: { action: ["status", "compact"] },
  /** The sizes of the files in a data directory, in bytes. */
  DiskUsage: { tables: "uint", blobs: "uint", wal: "uint", journal: "uint", ballast: "uint", other: "uint" },
  /** A compaction that an operator requested. The byte counts are estimates of uncompressed, live rows. */
  Compaction: {
    state: ["running", "done", "failed"],
    startedMicros: "uint",
    doneBytes: "number",
    totalBytes: "number",
    error: "string?",
  },
  StorageStatus: {
    usage: "DiskUsage",
    garbageBytes: "number",
    /** The latest one since the node started. */
    compaction: "Compaction?",
  },
} as const;

type Schema = typeof schema;
export type StorageRequest = TypeOf<Schema, "StorageRequest">;
export type DiskUsage = TypeOf<Schema, "DiskUsage">;
export type Compaction = TypeOf<Schema, "Compaction">;
export type StorageStatus = TypeOf<Schema, "StorageStatus">;

export const storageRequestCodec: Codec<StorageRequest> = codecOf(schema, "StorageRequest");
export const storageStatusCodec: Codec<StorageStatus> = codecOf(schema, "StorageStatus");
