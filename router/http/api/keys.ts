/** The resource for one key. It is also served under `/v1/ks/{keyspace}/…`, and with the key in the query. */
export const keyResources = {
  key: {
    path: "/v1/kv/{key}",
    GET: {
      id: "getKey",
      summary: "Get a key",
      query: ["consistency", "max_staleness", "min_revision", "snapshot", "at"],
      headers: ["If-Match", "If-None-Match", "Kvorum-Routed"],
      responses: { 200: "Value", 304: null },
      codes: ["not_found", "precondition_failed"],
    },
    PUT: {
      id: "putKey",
      summary: "Put a key",
      query: ["ttl", "keep_ttl", "lease", "session"],
      headers: ["If-Match", "If-None-Match", "Idempotency-Key", "Kvorum-Session", "Kvorum-Action"],
      body: "Value",
      responses: { 200: "Written" },
      codes: ["precondition_failed", "unsupported_media_type", "storage_full", "no_such_lease", "conflict"],
    },
    POST: {
      id: "changeKey",
      summary: "Increment a counter (`increment`), or set a new TTL (`touch=true` with `ttl`)",
      query: ["increment", "touch", "ttl", "session"],
      headers: ["If-Match", "If-None-Match", "Idempotency-Key", "Kvorum-Session", "Kvorum-Action"],
      responses: { 200: ["Counted", "Touched"] },
      codes: ["not_found", "not_a_number", "out_of_range", "precondition_failed", "storage_full"],
    },
    DELETE: {
      id: "deleteKey",
      summary: "Delete a key",
      query: ["session", "purge"],
      headers: [
        "If-Match",
        "If-None-Match",
        "Idempotency-Key",
        "Kvorum-Session",
        "Kvorum-Action",
        "Kvorum-Parts",
      ],
      responses: { 200: "Deleted" },
      codes: ["precondition_failed"],
    },
  },
} as const;
