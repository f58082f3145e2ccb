/** Bodies of the requests and responses of `/v1/snapshots`. */
export const snapshotSchemas = {
  NewSnapshot: {
    description:
      "The keys to cover: `prefix`, or `start` and `end`, in each keyspace. Default: all keys of `default`",
    type: "object",
    additionalProperties: false,
    properties: {
      keyspaces: { type: "array", minItems: 1, maxItems: 256, items: { $ref: "#/components/schemas/Name" } },
      prefix: { $ref: "#/components/schemas/Bytes" },
      start: { $ref: "#/components/schemas/Bytes" },
      end: { $ref: "#/components/schemas/Bytes" },
      ttl: {
        description: "How long the snapshot stays open without a renewal, at most 1h. Default: 1m",
        type: "string",
      },
    },
    examples: [{ prefix: "accounts/", ttl: "1m" }],
  },
  SnapshotExpiry: {
    description: "When the snapshot closes unless it is renewed",
    type: "string",
    format: "date-time",
  },
  Snapshot: {
    type: "object",
    required: ["id", "expires"],
    properties: {
      id: { description: "The value for `?snapshot=`, at any node", type: "string" },
      expires: { $ref: "#/components/schemas/SnapshotExpiry" },
    },
  },
  RenewedSnapshot: {
    type: "object",
    required: ["expires"],
    properties: { expires: { $ref: "#/components/schemas/SnapshotExpiry" } },
  },
  DeletedSnapshot: {
    type: "object",
    required: ["deleted"],
    properties: { deleted: { description: "Whether the snapshot was still open", type: "boolean" } },
  },
} as const;
