/** Responses about key history. */
export const historySchemas = {
  CommitTime: {
    description: "A commit time, in µs since 1970. All changes of a transaction have the same one",
    type: "integer",
    minimum: 0,
  },
  Version: {
    description: "A change of a key. A put has the value and its metadata, unless `values` is false",
    type: "object",
    required: ["key", "type", "time", "revision"],
    properties: {
      key: { $ref: "#/components/schemas/Bytes" },
      type: {
        description: "A new TTL is a `put` with the value's old revision",
        type: "string",
        enum: ["put", "delete", "expire"],
      },
      time: { $ref: "#/components/schemas/CommitTime" },
      revision: { $ref: "#/components/schemas/Revision" },
      value: { $ref: "#/components/schemas/Bytes" },
      content_type: { type: "string" },
      expires: { $ref: "#/components/schemas/Expiry" },
      lease: { type: "string" },
      outlives_lease: { type: "boolean" },
      by: { description: "The name of the token that made the change, if it has one", type: "string" },
      action: { description: "The id of the range delete, undo or restore, if it was one", type: "string" },
    },
  },
  History: {
    description: "A page of changes",
    type: "object",
    required: ["items", "cursor", "earliest"],
    properties: {
      items: { type: "array", items: { $ref: "#/components/schemas/Version" } },
      cursor: {
        description:
          "Null on the last page. With `order=key` or Kvorum-Parts, an earlier page may be short or empty",
        type: ["string", "null"],
      },
      earliest: {
        description:
          "The start of the window in the shards that this page covers. Changes up to this commit time may be missing",
        type: "integer",
      },
      complete: {
        description:
          "Present if no change is missing after all, because the window reaches back to the keyspace's creation",
        type: "boolean",
      },
      parts: {
        description:
          "Only with Kvorum-Parts: the cursors of listings of other keys, which the caller must merge with this one",
        type: "array",
        items: { type: "string" },
      },
    },
    examples: [
      {
        items: [
          {
            key: "greeting",
            type: "delete",
            time: 1795251623667083,
            revision: 1795251623667083,
            by: "ops",
            action: "delete-3fa9c1d2",
          },
        ],
        cursor: null,
        earliest: 1795165223667083,
      },
    ],
  },
} as const;
