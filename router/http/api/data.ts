/**
 * Resources for several keys at once. Each is also served under `/v1/ks/{keyspace}/…`. routes.ts names their
 * handlers.
 */
export const dataResources = {
  batch: {
    path: "/v1/batch",
    POST: {
      id: "batch",
      summary: "Run a batch of up to 1,000 independent operations, in order per key",
      query: ["consistency", "max_staleness", "min_revision", "snapshot", "at"],
      headers: ["Idempotency-Key", "Kvorum-Action"],
      body: "Batch",
      responses: { 200: "BatchResults" },
      formats: ["application/json", "application/msgpack"],
    },
  },
  txn: {
    path: "/v1/txn",
    POST: {
      id: "transact",
      summary: "Run a transaction atomically on any keys",
      query: ["session"],
      headers: ["Idempotency-Key", "Kvorum-Session", "Kvorum-Action"],
      body: "Transaction",
      responses: { 200: "TransactionResults" },
      formats: ["application/json", "application/msgpack"],
      codes: [
        "key_empty",
        "key_too_large",
        "value_too_large",
        "not_found",
        "cross_shard",
        "contention",
        "no_such_lease",
        "conflict",
        "not_a_number",
        "out_of_range",
        "precondition_failed",
        "storage_full",
      ],
    },
  },
  routes: {
    path: "/v1/routes",
    GET: {
      id: "getRoutes",
      summary: "Get the leader of each shard, so that a client can send each key to its leader",
      responses: { 200: "Routes" },
    },
  },
  multiplex: {
    path: "/v1/multiplex",
    isClusterWide: true,
    POST: {
      id: "multiplex",
      summary:
        "Send up to 256 requests for keys or transactions in one, and receive each response when it is ready",
      headers: ["Kvorum-Action"],
      body: "Frames",
      responses: { 200: "Frames" },
    },
  },
  watch: {
    path: "/v1/watch",
    GET: {
      id: "watch",
      summary: "Watch keys: up to 16 prefixes and 16 keys, or one range",
      query: ["prefix", "key", "start", "end", "from", "initial", "values"],
      repeats: ["prefix", "key"],
      headers: ["Last-Event-ID"],
      responses: { 200: ["WatchEvents", "WatchLines"] },
      codes: ["key_empty", "key_too_large", "compacted", "too_slow"],
    },
  },
  scan: {
    path: "/v1/scan",
    GET: {
      id: "scan",
      summary: "Scan keys in order, as a page (100 keys by default, at most 4 MiB) or as an NDJSON stream",
      query: [
        "prefix",
        "start",
        "end",
        "limit",
        "reverse",
        "keys_only",
        "cursor",
        "encoding",
        "consistency",
        "max_staleness",
        "min_revision",
        "snapshot",
        "at",
      ],
      responses: { 200: ["ScannedItem[]", "ScannedLines"] },
    },
    DELETE: {
      id: "deleteRange",
      summary: "Delete a range of keys, not atomically; returns a cursor if the timeout expires first",
      query: ["prefix", "start", "end", "all", "cursor"],
      headers: ["Kvorum-Action"],
      responses: { 200: "DeletedRange" },
    },
  },
  history: {
    path: "/v1/history",
    GET: {
      id: "listHistory",
      summary:
        "List the changes of a key or a range, newest first, as a page (100 by default, at most 4 MiB)",
      query: [
        "key.history",
        "prefix",
        "start",
        "end",
        "since.time",
        "until",
        "by",
        "action",
        "type",
        "order.history",
        "values",
        "limit",
        "cursor",
        "encoding",
      ],
      responses: { 200: "History" },
      codes: ["key_empty", "key_too_large", "compacted"],
    },
  },
  backup: {
    path: "/v1/backup",
    GET: {
      id: "backUp",
      summary: "Back up one shard at a single point: the present, a snapshot or a past time",
      query: ["part", "snapshot", "at"],
      responses: { 200: "BackupPart" },
    },
  },
} as const;
