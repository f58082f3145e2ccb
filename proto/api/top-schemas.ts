/** The response of `/v1/top`. */
export const topSchemas = {
  Top: {
    description:
      "The hottest keys, the largest values and the busiest tokens of the last minute, over the nodes and routers that responded. It has only the keys that the request's token may read",
    type: "object",
    required: ["window_ms", "keys", "values", "tokens", "sources", "missing"],
    properties: {
      window_ms: { description: "The time that is covered, within 5 s", type: "integer" },
      reads_per_s: { description: "Of all keys. Absent for a restricted token", type: "number" },
      writes_per_s: { description: "Of all keys. Absent for a restricted token", type: "number" },
      keys: {
        description: "By reads plus writes. Omits keys whose rate is within the error of sampling",
        type: "array",
        items: { $ref: "#/components/schemas/TopKey" },
      },
      values: { description: "By size", type: "array", items: { $ref: "#/components/schemas/TopValue" } },
      tokens: {
        description:
          "By requests: the `limit` tokens with the most requests, and those with the most bytes. A restricted token sees only itself",
        type: "array",
        items: { $ref: "#/components/schemas/TopToken" },
      },
      sources: { description: "The processes that responded", type: "array", items: { type: "string" } },
      missing: {
        description: "The processes that the lists omit",
        type: "array",
        items: { type: "string" },
      },
    },
  },
  TopKey: {
    type: "object",
    required: ["keyspace", "key", "truncated", "reads_per_s", "writes_per_s", "error_per_s"],
    properties: {
      keyspace: { type: "string" },
      key: { $ref: "#/components/schemas/Bytes" },
      truncated: { description: "`key` is only the start of a key of more than 256 bytes", type: "boolean" },
      reads_per_s: { type: "number" },
      writes_per_s: { type: "number" },
      error_per_s: {
        description: "The error of reads plus writes: three standard deviations. 0 if the rates are exact",
        type: "number",
      },
    },
  },
  TopValue: {
    type: "object",
    required: ["keyspace", "key", "truncated", "bytes", "operation"],
    properties: {
      keyspace: { type: "string" },
      key: { $ref: "#/components/schemas/Bytes" },
      truncated: { description: "`key` is only the start of a key of more than 256 bytes", type: "boolean" },
      bytes: { description: "The size of the key's largest value", type: "integer" },
      operation: { description: "How that value was seen", type: "string", enum: ["read", "write"] },
    },
  },
  TopToken: {
    type: "object",
    required: ["name", "stored", "requests_per_s", "bytes_per_s", "held_per_s", "rejected_per_s"],
    properties: {
      name: { description: "The token's name, or a description in parentheses", type: "string" },
      stored: { description: "It is a stored token, which can be given rates", type: "boolean" },
      requests_per_s: {
        description: "Data requests, rejected ones included. A batch counts once per operation",
        type: "number",
      },
      bytes_per_s: { description: "Bodies of requests and responses", type: "number" },
      held_per_s: {
        description: "Requests and chunks of scans that waited for the token's share",
        type: "number",
      },
      rejected_per_s: { description: "Requests rejected for the token's rates or its share", type: "number" },
      address: {
        description: "The client address with the most requests. Only for an admin, and for the token itself",
        type: "string",
      },
      address_share: { description: "Its estimated part of the requests, from 0 to 1", type: "number" },
    },
  },
} as const;
