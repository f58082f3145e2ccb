/** Requests for many keys, and what they are answered with. */
export const operationSchemas = {
  DataOperation: {
    description: "One of these",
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
          key: { $ref: "#/components/schemas/Bytes" },
          value: { $ref: "#/components/schemas/Bytes" },
          content_type: { type: "string", maxLength: 128 },
          ttl: { $ref: "#/components/schemas/TimeToLive" },
          if_revision: { $ref: "#/components/schemas/PresentRevision" },
        },
      },
      get: {
        type: "object",
        required: ["key"],
        additionalProperties: false,
        properties: { key: { $ref: "#/components/schemas/Bytes" } },
      },
      delete: {
        type: "object",
        required: ["key"],
        additionalProperties: false,
        properties: {
          key: { $ref: "#/components/schemas/Bytes" },
          if_revision: { $ref: "#/components/schemas/PresentRevision" },
        },
      },
      increment: {
        type: "object",
        required: ["key", "by"],
        additionalProperties: false,
        properties: {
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
          key: { $ref: "#/components/schemas/Bytes" },
          ttl: { $ref: "#/components/schemas/TimeToLive" },
        },
      },
    },
    examples: [{ put: { key: "greeting", value: "hello", ttl: "30s" } }],
  },
  TimeToLive: { description: "a whole number with its unit: ms, s, m, h or d", type: "string" },
  PresentRevision: { description: "The present one; 0: the key is absent", type: "integer", minimum: 0 },
  Item: {
    description: "A value; null, at revision 0: the key is absent",
    type: "object",
    required: ["value", "revision"],
    properties: {
      value: { anyOf: [{ $ref: "#/components/schemas/Bytes" }, { type: "null" }] },
      revision: { type: "integer" },
      content_type: { type: "string" },
      expires: { $ref: "#/components/schemas/Expiry" },
    },
    examples: [{ value: "hello", revision: 1795251623667083, content_type: "text/plain" }],
  },
  ScannedItem: {
    description: "A key and its value; with `keys_only` without the value",
    type: "object",
    required: ["key", "revision", "content_type"],
    properties: {
      key: { $ref: "#/components/schemas/Bytes" },
      value: { $ref: "#/components/schemas/Bytes" },
      revision: { $ref: "#/components/schemas/Revision" },
      content_type: { type: "string" },
      expires: { $ref: "#/components/schemas/Expiry" },
    },
    examples: [{ key: "greeting", value: "hello", revision: 1795251623667083, content_type: "text/plain" }],
  },
  ScannedLines: {
    description:
      'Items, one a line, without a limit; one that fails on the way ends with {"error":…,"cursor":…}',
    type: "string",
    contentMediaType: "application/x-ndjson",
  },
  BackupPart: {
    description:
      'What it is: {"backup":1,"keyspace","partition","slots"?,"shards"?,"replicas"?,"start","end","origin"?,"revision","at"}; then an item a line; then {"keys":N,"sha256"} of all lines before, or {"error":…}',
    type: "string",
    contentMediaType: "application/x-ndjson",
  },
  DeletedRange: {
    description: "How many keys were removed, and where to go on; null: all are gone",
    type: "object",
    required: ["deleted", "cursor"],
    properties: { deleted: { type: "integer" }, cursor: { type: ["string", "null"] } },
    examples: [{ deleted: 12, cursor: null }],
  },
  Result: {
    description: "What came of one operation",
    anyOf: [
      { $ref: "#/components/schemas/Written" },
      { $ref: "#/components/schemas/Item" },
      { $ref: "#/components/schemas/Deleted" },
      { $ref: "#/components/schemas/Counted" },
      { $ref: "#/components/schemas/Touched" },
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
    description: "One result an operation, in their order",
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
  Condition: {
    description: "What must hold of a key: one of the others",
    type: "object",
    required: ["key"],
    minProperties: 2,
    maxProperties: 2,
    additionalProperties: false,
    properties: {
      key: { $ref: "#/components/schemas/Bytes" },
      revision: { $ref: "#/components/schemas/PresentRevision" },
      value: { $ref: "#/components/schemas/Bytes" },
      exists: { type: "boolean" },
    },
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
    description: "Whether all of `if` held, and what came of `then`, or else of `else`",
    type: "object",
    required: ["succeeded", "results"],
    properties: {
      succeeded: { type: "boolean" },
      results: { type: "array", items: { $ref: "#/components/schemas/Result" } },
    },
    examples: [{ succeeded: true, results: [{ revision: 1795251623667083 }] }],
  },
} as const;
