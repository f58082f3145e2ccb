/** Request bodies of the admin API. Validation errors quote a description after the words "must be". */
export const requestSchemas = {
  Name: { description: "a name of at most 63 characters from [a-z0-9_-]", type: "string", format: "name" },
  Id: { description: "an id, as a string", type: "string", pattern: "^[!-~]{1,64}$" },
  NodeChange: {
    type: "object",
    additionalProperties: false,
    properties: {
      labels: { $ref: "#/components/schemas/Labels" },
      weight: {
        description: "a number greater than 0 and at most 1000",
        type: "number",
        exclusiveMinimum: 0,
        maximum: 1000,
      },
    },
    examples: [{ labels: { zone: "a" }, weight: 2 }],
  },
  Drain: {
    type: "object",
    additionalProperties: false,
    properties: {
      for: {
        description: "an integer with a unit (ms, s, m, h or d), at most 365 days",
        type: "string",
        format: "time-span",
      },
      plan: { $ref: "#/components/schemas/Id" },
    },
    examples: [{ for: "30m" }],
  },
  PlanChoice: {
    type: "object",
    additionalProperties: false,
    properties: { plan: { $ref: "#/components/schemas/Id" } },
    examples: [{}],
  },
  Rebalance: {
    type: "object",
    additionalProperties: false,
    properties: {
      plan: { $ref: "#/components/schemas/Id" },
      split: {
        description:
          "true or false: whether to split shards that are too few or too unequal to balance the nodes",
        type: "boolean",
      },
    },
    examples: [{}],
  },
  Split: {
    description: 'an object with "at" or with "ways", not both',
    type: "object",
    maxProperties: 1,
    additionalProperties: false,
    properties: {
      at: { $ref: "#/components/schemas/Bytes" },
      ways: { type: "integer", minimum: 2, maximum: 64 },
    },
    examples: [{ at: "m" }],
  },
  Merge: {
    type: "object",
    required: ["with"],
    additionalProperties: false,
    properties: { with: { type: "integer", minimum: 1, maximum: 9007199254740991 } },
    examples: [{ with: 8 }],
  },
  LeaderTransfer: {
    type: "object",
    required: ["to"],
    additionalProperties: false,
    properties: { to: { $ref: "#/components/schemas/Name" } },
    examples: [{ to: "n2" }],
  },
  Move: {
    type: "object",
    required: ["from", "to"],
    additionalProperties: false,
    properties: { from: { $ref: "#/components/schemas/Name" }, to: { $ref: "#/components/schemas/Name" } },
    examples: [{ from: "n1", to: "n4" }],
  },
  NewKeyspace: {
    type: "object",
    required: ["name"],
    additionalProperties: false,
    properties: {
      name: { $ref: "#/components/schemas/Name" },
      partition: { type: "string", enum: ["hash", "range"] },
      slots: { type: "integer", minimum: 1, maximum: 65536 },
      shards: { type: "integer", minimum: 1, maximum: 65536 },
      replicas: { type: "integer", minimum: 1, maximum: 5 },
      tier: { type: "string", enum: ["warm", "cold", "auto"] },
      history_ms: {
        description:
          "How long old versions are kept: 1 s to 365 days, or 0 for no key history. The default is the value of the keyspace `default`, or 0 in a cluster of `--no-prefer-history`",
        type: "integer",
        minimum: 0,
      },
      max_bytes: {
        description:
          "The size from which writes that add data are rejected: at least 1024, or 0 for no limit",
        type: "integer",
        minimum: 0,
      },
    },
    examples: [{ name: "users", partition: "hash", shards: 16 }],
  },
  KeyspaceChange: {
    type: "object",
    additionalProperties: false,
    properties: {
      tier: { type: "string", enum: ["warm", "cold", "auto"] },
      history_ms: {
        description:
          "How long old versions are kept: 1 s to 365 days, or 0 for no key history. A lower value deletes versions permanently",
        type: "integer",
        minimum: 0,
      },
      max_bytes: {
        description:
          "The size from which writes that add data are rejected: at least 1024, or 0 for no limit",
        type: "integer",
        minimum: 0,
      },
    },
    examples: [{ tier: "auto" }, { history_ms: 86400000 }, { max_bytes: 1073741824 }],
  },
  NoFields: { type: "object", additionalProperties: false, properties: {}, examples: [{}] },
} as const;
