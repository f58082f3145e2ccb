/** Requests and responses of leases. */
export const leaseSchemas = {
  LeaseId: {
    description: "The id of a lease",
    type: "string",
    examples: ["3f6c1b9e-7a42-d0c5-91e8-5b2a6f04c7d3"],
  },
  NewLease: {
    type: "object",
    required: ["ttl"],
    additionalProperties: false,
    properties: { ttl: { $ref: "#/components/schemas/TimeToLive" } },
    examples: [{ ttl: "30s" }],
  },
  GrantedLease: {
    description: "The lease was granted",
    type: "object",
    required: ["id", "expires"],
    properties: {
      id: { $ref: "#/components/schemas/LeaseId" },
      expires: {
        description: "When the lease ends unless it is renewed",
        type: "string",
        format: "date-time",
      },
    },
    examples: [{ id: "3f6c1b9e-7a42-d0c5-91e8-5b2a6f04c7d3", expires: "2026-12-17T12:00:00.000Z" }],
  },
  RenewedLease: {
    description: "The lease's new expiry time, which is null for a Consul session without a TTL",
    type: "object",
    required: ["expires"],
    properties: { expires: { type: ["string", "null"], format: "date-time" } },
    examples: [{ expires: "2026-12-17T12:00:00.000Z" }],
  },
  RevokedLease: {
    description: "The lease has ended and its keys are gone. `deleted` is false if it had already ended",
    type: "object",
    required: ["deleted"],
    properties: { deleted: { type: "boolean" } },
    examples: [{ deleted: true }],
  },
  ListedLease: {
    description: "A live lease. `ttl_ms` and `expires` are null for a Consul session without a TTL",
    type: "object",
    required: ["id", "ttl_ms", "expires"],
    properties: {
      id: { $ref: "#/components/schemas/LeaseId" },
      ttl_ms: { type: ["integer", "null"] },
      expires: { type: ["string", "null"], format: "date-time" },
      key_count: {
        description: "The attached keys. One that was just overwritten or deleted may still count",
        type: "integer",
      },
    },
    examples: [
      {
        id: "3f6c1b9e-7a42-d0c5-91e8-5b2a6f04c7d3",
        ttl_ms: 30000,
        expires: "2026-12-17T12:00:00.000Z",
        key_count: 1,
      },
    ],
  },
  Lease: {
    description: "A live lease and the keys that are attached to it",
    type: "object",
    required: ["id", "ttl_ms", "expires", "keys"],
    properties: {
      id: { $ref: "#/components/schemas/LeaseId" },
      ttl_ms: { type: ["integer", "null"] },
      expires: { type: ["string", "null"], format: "date-time" },
      keys: {
        type: "array",
        items: {
          type: "object",
          required: ["keyspace", "key"],
          properties: { keyspace: { type: "string" }, key: { $ref: "#/components/schemas/Bytes" } },
        },
      },
    },
    examples: [
      {
        id: "3f6c1b9e-7a42-d0c5-91e8-5b2a6f04c7d3",
        ttl_ms: 30000,
        expires: "2026-12-17T12:00:00.000Z",
        keys: [{ keyspace: "default", key: "services/api/1" }],
      },
    ],
  },
} as const;
