/** Bodies of the requests and responses with which a cluster is rebuilt. */
export const rebuildSchemas = {
  Closing: {
    type: "object",
    required: ["source"],
    additionalProperties: false,
    properties: {
      source: { $ref: "#/components/schemas/RebuildSource" },
      replaces: { $ref: "#/components/schemas/RebuildSource" },
    },
    examples: [{ source: "archive 5b1c9e0f7a2d4c6e8b3f1a0d9c7e5b42" }],
  },
  Opening: {
    type: "object",
    additionalProperties: false,
    properties: {
      source: { $ref: "#/components/schemas/RebuildSource" },
      revision: { $ref: "#/components/schemas/FloorRevision" },
      force: { description: "true, to open a cluster whose rebuild has not finished", type: "boolean" },
    },
    examples: [{ source: "archive 5b1c9e0f7a2d4c6e8b3f1a0d9c7e5b42" }],
  },
  Closure: {
    type: "object",
    required: ["closed"],
    properties: { closed: { description: "Whether the cluster rejects its clients", type: "boolean" } },
  },
  RebuildSource: {
    description: "1 to 200 printable ASCII characters that name the backup or archive of a rebuild",
    type: "string",
    pattern: "^[ -~]{1,200}$",
  },
  FloorRevision: {
    description: "a revision that all later ones exceed, at most 24 hours ahead of the cluster's clock",
    type: "integer",
    minimum: 1,
    maximum: 4_503_599_627_370_496,
  },
  RevisionFloor: {
    type: "object",
    required: ["keyspace", "revision"],
    additionalProperties: false,
    properties: {
      keyspace: { $ref: "#/components/schemas/Name" },
      revision: { $ref: "#/components/schemas/FloorRevision" },
    },
    examples: [{ keyspace: "default", revision: 1_772_366_400_731_204 }],
  },
  TokenHashes: {
    type: "object",
    required: ["tokens"],
    additionalProperties: false,
    properties: {
      tokens: {
        description: "a list of at most 1,000 tokens",
        type: "array",
        maxItems: 1000,
        items: { $ref: "#/components/schemas/TokenHash" },
      },
    },
    examples: [{ tokens: [] }],
  },
  TokenHash: {
    description: "a stored token with the hash of its secret. Times are in µs since 1970",
    type: "object",
    required: ["name", "sha256", "grants", "created"],
    additionalProperties: false,
    properties: {
      name: { type: "string", maxLength: 64 },
      sha256: { $ref: "#/components/schemas/SecretHash" },
      grants: { $ref: "#/components/schemas/NewGrants" },
      created: { type: "integer", minimum: 0 },
      rotated: { type: "integer", minimum: 0 },
      expires: { type: "integer", minimum: 0 },
      requests_per_s: { type: "integer", minimum: 1 },
      bytes_per_s: { type: "integer", minimum: 1 },
      replaced: {
        description: "at most 4 secrets that a rotation has replaced, each with the end of its overlap",
        type: "array",
        maxItems: 4,
        items: {
          type: "object",
          required: ["sha256", "until"],
          additionalProperties: false,
          properties: {
            sha256: { $ref: "#/components/schemas/SecretHash" },
            until: { type: "integer", minimum: 0 },
          },
        },
      },
    },
  },
  SecretHash: { description: "a SHA-256 in lower-case hex", type: "string", pattern: "^[0-9a-f]{64}$" },
  ImportedTokens: {
    type: "object",
    required: ["imported", "skipped", "unconfirmed"],
    properties: {
      imported: { description: "How many of the tokens the cluster has now", type: "integer" },
      skipped: {
        description: "The tokens whose name or secret belongs to a token that was created in this cluster",
        type: "array",
        items: { type: "string" },
      },
      unconfirmed: { $ref: "#/components/schemas/Unconfirmed" },
    },
  },
} as const;
