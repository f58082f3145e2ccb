/** Bodies of the requests and responses of `/v1/admin/tokens`. */
export const tokenSchemas = {
  Token: {
    type: "object",
    required: ["name", "grants", "created", "expires", "expired", "last_used"],
    properties: {
      name: { type: "string" },
      grants: { type: "array", items: { $ref: "#/components/schemas/Grant" } },
      created: { type: "string", format: "date-time" },
      expires: { description: "Null if it never expires", type: ["string", "null"], format: "date-time" },
      expired: { type: "boolean" },
      last_used: {
        description:
          "Accurate to about 10 s, but up to 6 minutes too early after placement's leader has changed. A stream counts only at its start. Null if no use is recorded",
        type: ["string", "null"],
        format: "date-time",
      },
      requests_per_s: { description: "For the whole cluster. Absent: unlimited", type: "integer" },
      bytes_per_s: { description: "For the whole cluster. Absent: unlimited", type: "integer" },
      rotated: { description: "The time of the last rotation", type: "string", format: "date-time" },
      overlap_until: {
        description: "A replaced secret is valid until this time",
        type: "string",
        format: "date-time",
      },
      secret: { description: "Only in the response to a creation or a rotation", type: "string" },
      unconfirmed: { $ref: "#/components/schemas/Unconfirmed" },
      warnings: { description: "After a change", type: "array", items: { type: "string" } },
    },
  },
  RevokedToken: {
    type: "object",
    required: ["name", "unconfirmed"],
    properties: { name: { type: "string" }, unconfirmed: { $ref: "#/components/schemas/Unconfirmed" } },
  },
  Unconfirmed: {
    description: "After a change: the nodes and routers that have not confirmed it, and may not know of it",
    type: "array",
    items: { type: "string" },
  },
  NewGrants: {
    description: "a list of 1 to 32 grants",
    type: "array",
    minItems: 1,
    maxItems: 32,
    items: {
      type: "object",
      required: ["role"],
      additionalProperties: false,
      properties: {
        role: { type: "string", enum: ["metrics", "read", "backup", "write", "admin"] },
        keyspace: { $ref: "#/components/schemas/Name" },
        prefix: {
          description: "a string that is not empty; omit it to grant all keys",
          type: "string",
          minLength: 1,
        },
      },
    },
  },
  TokenTtl: {
    description: "an integer with a unit (ms, s, m, h or d), at most 365 days, or null for no expiry",
    type: ["string", "null"],
    format: "time-span",
  },
  TokenRate: {
    description: "an integer from 1 to 1000000000000, or null for no limit",
    type: ["integer", "null"],
    minimum: 1,
    maximum: 1000000000000,
  },
  NewToken: {
    type: "object",
    required: ["name", "grants"],
    additionalProperties: false,
    properties: {
      name: {
        description: "1 to 64 ASCII letters, digits and . _ @ + -, starting with a letter or digit",
        type: "string",
        pattern: "^[A-Za-z0-9][A-Za-z0-9_.@+-]{0,63}$",
      },
      grants: { $ref: "#/components/schemas/NewGrants" },
      ttl: { $ref: "#/components/schemas/TokenTtl" },
      requests_per_s: { $ref: "#/components/schemas/TokenRate" },
      bytes_per_s: { $ref: "#/components/schemas/TokenRate" },
    },
    examples: [
      { name: "billing", grants: [{ role: "write", keyspace: "default", prefix: "billing/" }], ttl: "90d" },
    ],
  },
  TokenChange: {
    description: "an object with at least one of grants, ttl, requests_per_s and bytes_per_s",
    type: "object",
    minProperties: 1,
    additionalProperties: false,
    properties: {
      grants: { $ref: "#/components/schemas/NewGrants" },
      ttl: { $ref: "#/components/schemas/TokenTtl" },
      requests_per_s: { $ref: "#/components/schemas/TokenRate" },
      bytes_per_s: { $ref: "#/components/schemas/TokenRate" },
    },
    examples: [{ requests_per_s: 500 }],
  },
  TokenRotation: {
    type: "object",
    required: ["overlap"],
    additionalProperties: false,
    properties: {
      overlap: {
        description: "how long the replaced secret stays valid, such as 1h: from 0s to 30d",
        type: "string",
        maxLength: 32,
      },
      ttl: { $ref: "#/components/schemas/TokenTtl" },
    },
    examples: [{ overlap: "1h" }],
  },
} as const;
