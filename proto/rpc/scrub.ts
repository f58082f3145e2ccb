import { type Codec, codecOf, type TypeOf } from "../codec/schema.ts";

/** The RPC method by which the placement leader has a node hash one replica (R106). */
export const scrubMethod = 18;

/** Placement also stores these records, as the evidence of a mismatch. */
export const scrubRecords = {
  /** One kind of rows of one replica. */
  RowsDigest: { kind: "string", rows: "uint", bytes: "uint", hash: "string" },
} as const;

const records = {
  ScrubRequest: {
    /** `prepare` ends the node's previous check. `mark` is a `poll` that first proposes the mark. */
    step: ["prepare", "mark", "poll"],
    check: "string",
    group: "uint",
    replicaId: "positive",
    /** An operator waits for the result. */
    isUrgent: "boolean",
    /**
     * For `prepare`: a block that the node has cached for longer must be read from the disk. While the node
     * empties its caches, it responds with `reading`, and `prepare` is repeated.
     */
    cacheAgeMsMax: "uint?",
  },
  ScrubReply: {
    tag: "kind",
    variants: {
      /** The replica has not applied the mark yet. */
      waiting: { isLeader: "boolean" },
      reading: { bytes: "uint" },
      /** `version` is the shard's range version at the mark. */
      done: { index: "positive", version: "uint", digests: "RowsDigest[]" },
      /** `reason` continues a sentence that starts with the node's name. `isUnreadable`: a read failed. */
      failed: { reason: "string", isUnreadable: "flag" },
    },
  },
} as const;

type Schema = typeof scrubRecords & typeof records;
const schema: Schema = { ...scrubRecords, ...records };

export type RowsDigest = TypeOf<Schema, "RowsDigest">;
export type ScrubRequest = TypeOf<Schema, "ScrubRequest">;
export type ScrubReply = TypeOf<Schema, "ScrubReply">;

export const scrubRequestCodec: Codec<ScrubRequest> = codecOf(schema, "ScrubRequest");
export const scrubReplyCodec: Codec<ScrubReply> = codecOf(schema, "ScrubReply");
