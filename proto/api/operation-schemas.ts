/** Requests and responses of batches, transactions, scans and backups. */
export const operationSchemas = {
  DataOperation: {
    description: "Exactly one operation",
    type: "object",
    minProperties: 1,
    maxProperties: 1,
    additionalProperties: false,
    properties: {
      put: {
        type: "object",
        required: ["key", "value"],
        additionalProperties: false,
        properties: {
          keyspace: { $ref: "#/components/schemas/KeyspaceOfPart" },
          key: { $ref: "#/components/schemas/Bytes" },
          value: { $ref: "#/components/schemas/Bytes" },
          content_type: { type: "string", maxLength: 128 },
          ttl: { $ref: "#/components/schemas/TimeToLive" },
          keep_ttl: {
            type: "boolean",
            description:
              "Keeps the key's current expiry time or lease. Cannot be combined with `ttl` or `lease`",
          },
          lease: { $ref: "#/components/schemas/LeaseId" },
          if_revision: { $ref: "#/components/schemas/PresentRevision" },
        },
      },
      get: {
        type: "object",
        required: ["key"],
        additionalProperties: false,
        properties: {
          keyspace: { $ref: "#/components/schemas/KeyspaceOfPart" },
          key: { $ref: "#/components/schemas/Bytes" },
        },
      },
      delete: {
        type: "object",
        required: ["key"],
        additionalProperties: false,
        properties: {
          keyspace: { $ref: "#/components/schemas/KeyspaceOfPart" },
          key: { $ref: "#/components/schemas/Bytes" },
          if_revision: { $ref: "#/components/schemas/PresentRevision" },
        },
      },
      increment: {
        type: "object",
        required: ["key", "by"],
        additionalProperties: false,
        properties: {
          keyspace: { $ref: "#/components/schemas/KeyspaceOfPart" },
          key: { $ref: "#/components/schemas/Bytes" },
          by: { type: "integer" },
          ttl: { $ref: "#/components/schemas/TimeToLive" },
        },
      },
      touch: {
        type: "object",
        required: ["key", "ttl"],
        additionalProperties: false,
        properties: {
          keyspace: { $ref: "#/components/schemas/KeyspaceOfPart" },
          key: { $ref: "#/components/schemas/Bytes" },
          ttl: { $ref: "#/components/schemas/TimeToLive" },
        },
      },
    },
    examples: [{ put: { key: "greeting", value: "hello", ttl: "30s" } }],
  },
  TimeToLive: { description: "An integer with a unit: ms, s, m, h or d", type: "string" },
  PresentRevision: {
    description: "The key's expected revision; 0 means that the key must not exist",
    type: "integer",
    minimum: 0,
  },
  Item: {
    description: "The result of a get. An absent key has the value null and revision 0",
    type: "object",
    required: ["value", "revision"],
    properties: {
      value: { anyOf: [{ $ref: "#/components/schemas/Bytes" }, { type: "null" }] },
      revision: { type: "integer" },
      content_type: { type: "string" },
      expires: { $ref: "#/components/schemas/Expiry" },
      lease: { $ref: "#/components/schemas/LeaseId" },
      outlives_lease: {
        description: "The key is a Consul lock, which the end of its session only releases",
        type: "boolean",
      },
    },
    examples: [{ value: "hello", revision: 1795251623667083, content_type: "text/plain" }],
  },
  ScannedItem: {
    description: "A key and its value, which `keys_only` omits",
    type: "object",
    required: ["key", "revision", "content_type"],
    properties: {
      key: { $ref: "#/components/schemas/Bytes" },
      value: { $ref: "#/components/schemas/Bytes" },
      revision: { $ref: "#/components/schemas/Revision" },
      content_type: { type: "string" },
      expires: { $ref: "#/components/schemas/Expiry" },
      lease: { $ref: "#/components/schemas/LeaseId" },
      outlives_lease: {
        description: "The key is a Consul lock, which the end of its session only releases",
        type: "boolean",
      },
    },
    examples: [{ key: "greeting", value: "hello", revision: 1795251623667083, content_type: "text/plain" }],
  },
  CommonPrefix: {
    description: "Stands for all keys that start with `prefix`, which ends with the delimiter",
    type: "object",
    required: ["prefix"],
    properties: { prefix: { $ref: "#/components/schemas/Bytes" } },
    examples: [{ prefix: "users/" }],
  },
  LevelItem: {
    description: "A key or a common prefix, both in key order",
    oneOf: [{ $ref: "#/components/schemas/ScannedItem" }, { $ref: "#/components/schemas/CommonPrefix" }],
  },
  ScannedLines: {
    description:
      'One item per line, with no limit by default. A scan that fails midway ends with {"error":…,"cursor":…}',
    type: "string",
    contentMediaType: "application/x-ndjson",
  },
  BackupPart: {
    description:
      'A header line {"backup":1,"keyspace","partition","slots"?,"shards"?,"replicas"?,"tier"?,"history_ms"?,"start","end","origin"?,"revision","at"}, then one item per line, then a trailer {"keys":N,"sha256"} that covers all preceding lines, or {"error":…}',
    type: "string",
    contentMediaType: "application/x-ndjson",
  },
  KeyCount: {
    description:
      "The number of keys that this request has counted, and a cursor for the rest, or null. Add up the counts of all requests",
    type: "object",
    required: ["count", "cursor"],
    properties: { count: { type: "integer" }, cursor: { type: ["string", "null"] } },
    examples: [{ count: 1_204, cursor: null }],
  },
  DeletedRange: {
    description:
      "The number of keys deleted, and a cursor to continue from, or null if the whole range was deleted",
    type: "object",
    required: ["deleted", "cursor"],
    properties: {
      deleted: { type: "integer" },
      cursor: { type: ["string", "null"] },
      action: {
        description: "In a keyspace with history: the action of the deletes of all pages",
        type: "string",
      },
      since: {
        description: "With `action`: the first commit time of the deletes of this and earlier pages",
        type: "integer",
      },
      until: { description: "With `action`: their last commit time", type: "integer" },
    },
    examples: [{ deleted: 12, cursor: null }],
  },
  Result: {
    description: "The result of one operation",
    // Generated clients take the first alternative whose required fields are present.
    anyOf: [
      { $ref: "#/components/schemas/Item" },
      { $ref: "#/components/schemas/Counted" },
      { $ref: "#/components/schemas/Deleted" },
      { $ref: "#/components/schemas/Touched" },
      { $ref: "#/components/schemas/Written" },
    ],
  },
  Batch: {
    type: "object",
    required: ["ops"],
    additionalProperties: false,
    properties: {
      ops: { type: "array", maxItems: 1000, items: { $ref: "#/components/schemas/DataOperation" } },
    },
    examples: [{ ops: [{ put: { key: "a", value: "1" } }, { get: { key: "b" } }] }],
  },
  BatchResults: {
    description: "One result per operation, in request order",
    type: "object",
    required: ["results"],
    properties: {
      results: {
        type: "array",
        items: {
          anyOf: [
            { $ref: "#/components/schemas/Result" },
            {
              type: "object",
              required: ["error"],
              properties: { error: { $ref: "#/components/schemas/Problem" } },
            },
          ],
        },
      },
    },
    examples: [{ results: [{ revision: 1795251623667083 }, { value: null, revision: 0 }] }],
  },
  KeyspaceOfPart: {
    description: "Only in a transaction: the keyspace, if it is not that of the path",
    type: "string",
  },
  Condition: {
    description:
      "A condition on `key`, with exactly one of `revision`, `value` and `exists`; or the `count` of keys with a `prefix`, or from `start` to before `end`; or that a `lease` has not ended",
    type: "object",
    minProperties: 1,
    additionalProperties: false,
    properties: {
      keyspace: { $ref: "#/components/schemas/KeyspaceOfPart" },
      key: { $ref: "#/components/schemas/Bytes" },
      revision: { $ref: "#/components/schemas/PresentRevision" },
      value: { $ref: "#/components/schemas/Bytes" },
      exists: { type: "boolean" },
      prefix: { $ref: "#/components/schemas/Bytes" },
      start: { $ref: "#/components/schemas/Bytes" },
      end: { $ref: "#/components/schemas/Bytes" },
      count: { type: "integer", minimum: 0 },
      lease: { $ref: "#/components/schemas/LeaseId" },
    },
    examples: [
      { key: "lock", exists: false },
      { keyspace: "users", prefix: "email/", count: 0 },
    ],
  },
  Transaction: {
    type: "object",
    additionalProperties: false,
    properties: {
      if: { type: "array", items: { $ref: "#/components/schemas/Condition" } },
      then: { type: "array", items: { $ref: "#/components/schemas/DataOperation" } },
      else: { type: "array", items: { $ref: "#/components/schemas/DataOperation" } },
    },
    examples: [
      {
        if: [{ key: "{user:7}:lock", exists: false }],
        then: [{ put: { key: "{user:7}:lock", value: "me", ttl: "30s" } }],
        else: [{ get: { key: "{user:7}:lock" } }],
      },
    ],
  },
  TransactionResults: {
    description:
      "Whether all conditions were true, and the results of the branch that ran (`then` or `else`)",
    type: "object",
    required: ["succeeded", "results"],
    properties: {
      succeeded: { type: "boolean" },
      results: { type: "array", items: { $ref: "#/components/schemas/Result" } },
    },
    examples: [{ succeeded: true, results: [{ revision: 1795251623667083 }] }],
  },
} as const;
