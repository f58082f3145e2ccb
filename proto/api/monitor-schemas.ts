/** Responses that the dashboard needs beyond the admin API's listings. */
export const monitorSchemas = {
  Grant: {
    description: "One permission of a token",
    type: "object",
    required: ["role"],
    additionalProperties: false,
    properties: {
      role: { type: "string", enum: ["metrics", "read", "backup", "write", "admin"] },
      keyspace: { description: "The grant covers only keys of this keyspace", type: "string" },
      prefix: { description: "The grant covers only keys with this prefix", type: "string" },
    },
  },
  Access: {
    description:
      "The permissions of the request's token. `level`, `keyspace` and `prefix` are its first grant.",
    type: "object",
    required: ["level", "grants", "token_required", "server", "version"],
    properties: {
      level: { type: "string", enum: ["metrics", "read", "backup", "write", "admin"] },
      keyspace: { description: "The token covers only keys of this keyspace", type: "string" },
      prefix: { description: "The token covers only keys with this prefix", type: "string" },
      grants: { type: "array", items: { $ref: "#/components/schemas/Grant" } },
      name: { description: "The token's name, if it has one", type: "string" },
      token_required: { description: "False if the server has no token file", type: "boolean" },
      server: { description: "The name of the node or router that responded", type: "string" },
      version: { type: "string" },
    },
  },
  Activity: {
    description: "Request rates of the last 15 minutes, added over the nodes and routers, also stopped ones",
    type: "object",
    required: ["interval_ms", "samples", "sources", "missing"],
    properties: {
      interval_ms: { type: "integer" },
      samples: { type: "array", items: { $ref: "#/components/schemas/ActivitySample" } },
      sources: {
        description: "The processes that responded, each with its latest rate",
        type: "array",
        items: {
          type: "object",
          required: ["name", "requests_per_s"],
          properties: { name: { type: "string" }, requests_per_s: { type: ["number", "null"] } },
        },
      },
      missing: {
        description: "The processes that did not respond. Their earlier samples still count",
        type: "array",
        items: { type: "string" },
      },
    },
  },
  ActivitySample: {
    type: "object",
    required: ["at_ms", "reads_per_s", "writes_per_s", "errors_per_s", "p50_ms", "p99_ms", "cache_hit_rate"],
    properties: {
      at_ms: { description: "The end of the interval, in ms since 1970", type: "integer" },
      reads_per_s: { description: "Reads and scans of all APIs", type: "number" },
      writes_per_s: { description: "Writes and transactions of all APIs", type: "number" },
      errors_per_s: { description: "Failures with `unavailable`, `timeout` or `too_busy`", type: "number" },
      p50_ms: { description: "Latency of HTTP data requests, from a histogram", type: ["number", "null"] },
      p99_ms: { type: ["number", "null"] },
      cache_hit_rate: { description: "Of the row cache, from 0 to 1", type: ["number", "null"] },
      resources: { $ref: "#/components/schemas/Resources" },
    },
  },
  Views: {
    description: "What each reachable node knows, available without a quorum",
    type: "object",
    required: ["views", "missing"],
    properties: {
      views: { type: "array", items: { $ref: "#/components/schemas/View" } },
      nats_connected: { description: "Of the server that responded", type: "boolean" },
      without_nats: {
        description:
          "The nodes of `missing` whose `/readyz` says that they run, but are not connected to NATS",
        type: "array",
        items: { type: "string" },
      },
      missing: {
        description: "The nodes without a view",
        type: "array",
        items: { type: "string" },
      },
    },
  },
  View: {
    type: "object",
    required: ["node", "peers", "placement_has_quorum", "replicas", "leaders", "shards_without_quorum"],
    properties: {
      node: { type: "string" },
      peers: {
        type: "array",
        items: {
          type: "object",
          required: ["name", "up", "heard_at"],
          properties: {
            name: { type: "string" },
            up: { type: "boolean" },
            heard_at: { type: ["string", "null"] },
          },
        },
      },
      placement_has_quorum: {
        description: "Null if the node has no replica of placement",
        type: ["boolean", "null"],
      },
      replicas: { type: "integer" },
      leaders: { type: "integer" },
      shards_without_quorum: { type: "array", items: { type: "integer" } },
    },
  },
  ShardMap: {
    description:
      "All shards of a keyspace in key order. Each array but `nodes` and `changing` has one element per shard",
    type: "object",
    required: ["nodes", "ids", "starts", "health", "replicas", "states", "bytes", "reads", "writes"],
    properties: {
      nodes: { type: "array", items: { type: "string" } },
      ids: { type: "array", items: { type: "integer" } },
      starts: { description: "As `start` of a shard", type: "array", items: { type: "string" } },
      health: {
        type: "array",
        items: { type: "string", enum: ["healthy", "under_replicated", "leaderless"] },
      },
      changing: {
        description: "The ids of the shards whose `condition` is `changing`",
        type: "array",
        items: { type: "integer" },
      },
      replicas: {
        description: "The node of each replica, as an index into `nodes`",
        type: "array",
        items: { type: "array", items: { type: "integer" } },
      },
      cores: { description: "As `cores` of a shard", type: "array", items: { type: ["number", "null"] } },
      states: {
        description:
          "One letter per replica: Leader, follower, missing, new (being created), joining, outgoing (leaving), snapshot, catching up",
        type: "array",
        items: { type: "string" },
      },
      bytes: { description: "0 if unknown, like the rates", type: "array", items: { type: "integer" } },
      reads: { description: "Per second", type: "array", items: { type: "number" } },
      writes: { description: "Per second", type: "array", items: { type: "number" } },
    },
  },
  LoadHistory: {
    description: "The load of a keyspace by key range, for up to 15 minutes of the placement leader's term",
    type: "object",
    required: ["interval_ms", "bounds", "samples"],
    properties: {
      interval_ms: { description: "The least time between two samples", type: "integer" },
      bounds: {
        description: "Encoded keys, as `start` of a shard",
        type: "array",
        items: { type: "string" },
      },
      samples: {
        type: "array",
        items: {
          type: "object",
          required: ["at_ms", "ranges"],
          properties: {
            at_ms: { type: "integer" },
            ranges: {
              description:
                "The ranges with load: indexes of the start and end in `bounds`, then reads and writes per second of the range's busiest shard",
              type: "array",
              items: { type: "array", items: { type: "number" } },
            },
          },
        },
      },
    },
  },
  NodeShare: {
    description: "What a node holds before and after a plan",
    type: "object",
    required: ["node", "replicas", "leaders", "bytes"],
    properties: {
      node: { type: "string" },
      replicas: { $ref: "#/components/schemas/BeforeAfter" },
      leaders: { $ref: "#/components/schemas/BeforeAfter" },
      bytes: { $ref: "#/components/schemas/BeforeAfter" },
      cores: {
        description: "The node's `cores`, and their forecast under the same load. Absent if they are unknown",
        type: "object",
        required: ["before", "after"],
        properties: { before: { type: "number" }, after: { type: "number" } },
      },
    },
  },
  BeforeAfter: {
    type: "object",
    required: ["before", "after"],
    properties: { before: { type: "integer" }, after: { type: "integer" } },
  },
  DashboardFile: { description: "A script, style sheet or image", type: "string", contentMediaType: "*/*" },
} as const;
