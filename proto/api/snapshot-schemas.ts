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
      backup: {
        description:
          "The snapshot is for a backup of whole keyspaces. Each token may have 4 of these beyond `max_open_snapshots`",
        type: "boolean",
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
  ListedSnapshot: {
    type: "object",
    required: ["id", "keyspaces", "shards", "opened", "expires", "kept_bytes"],
    properties: {
      id: {
        description:
          "The snapshot's id. If that has over 256 characters or reaches none of the shards, a name that serves only to delete the snapshot",
        type: "string",
      },
      name: {
        description: "What a failed merge calls the snapshot. An administrator can delete it by this name",
        type: "string",
      },
      keyspaces: { type: "array", items: { $ref: "#/components/schemas/Name" } },
      start: { $ref: "#/components/schemas/Bytes" },
      end: { $ref: "#/components/schemas/Bytes" },
      shards: { description: "The number of shards in which it is open", type: "integer" },
      opened: { type: "string", format: "date-time" },
      expires: { $ref: "#/components/schemas/SnapshotExpiry" },
      kept_bytes: { description: "The size of the old values that its shards keep for it", type: "integer" },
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
