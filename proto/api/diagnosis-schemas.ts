/** What an operator needs to find a cause: conditions of shards, resources, slow requests and settings. */
export const diagnosisSchemas = {
  ShardConditions: {
    description: "The shards by `condition`. Unlike `shards`, this tells an outage from a routine change",
    type: "object",
    required: ["user", "internal"],
    properties: {
      user: { $ref: "#/components/schemas/ConditionCounts" },
      internal: { $ref: "#/components/schemas/ConditionCounts" },
      outage: {
        description:
          "Present while a shard is unavailable: when the first of them lost its leader. With `or_earlier`, that is the start of the placement leader's term",
        type: "object",
        required: ["since", "or_earlier"],
        properties: { since: { type: "string" }, or_earlier: { type: "boolean" } },
      },
    },
  },
  ConditionCounts: {
    description: "The shards of all listed keyspaces, or those of the internal one",
    type: "object",
    required: ["total", "healthy", "changing", "degraded", "unavailable"],
    properties: {
      total: { type: "integer" },
      healthy: { type: "integer" },
      changing: {
        description: "Not healthy for less than 5 s, with all their nodes up, as in a move or a transfer",
        type: "integer",
      },
      degraded: { description: "With too few replicas, and a leader or a short election", type: "integer" },
      unavailable: { description: "Without a quorum, or without a leader for 5 s", type: "integer" },
    },
  },
  Resources: {
    description: "What one process used in an interval",
    type: "object",
    required: ["cpu", "loop_busy", "loop_delay_mean_ms", "loop_delay_max_ms", "resident_bytes", "heap_bytes"],
    properties: {
      cpu: { description: "In cores, of all threads", type: "number" },
      loop_busy: { description: "The share of the time in which the event loop was busy", type: "number" },
      loop_delay_mean_ms: {
        description: "How late a timer ran: one of 50 ms, or of 250 ms in a quiet process",
        type: "number",
      },
      loop_delay_max_ms: { type: "number" },
      resident_bytes: { type: "integer" },
      heap_bytes: { type: "integer" },
      disk_used_bytes: { description: "The data directory. Absent for a router", type: "integer" },
      disk_free_bytes: { type: "integer" },
    },
  },
  SlowRequests: {
    description: "The latest slow requests of the nodes and routers that responded, newest first",
    type: "object",
    required: ["threshold_ms", "items", "missing"],
    properties: {
      threshold_ms: { description: "`--slow-request` of the server that responded", type: "number" },
      items: {
        description: "At most 500",
        type: "array",
        items: { $ref: "#/components/schemas/SlowRequest" },
      },
      missing: {
        description: "The processes that did not respond",
        type: "array",
        items: { type: "string" },
      },
    },
  },
  SlowRequest: {
    description: "A line of the slow log. It holds no key, value or secret",
    type: "object",
    required: ["server", "at_ms", "total_ms", "resource"],
    properties: {
      server: { description: "The node or router that received the request", type: "string" },
      at_ms: { description: "When the response began, in ms since 1970", type: "integer" },
      total_ms: { type: "integer" },
      resource: { description: "The route, or `redis`", type: "string" },
      by: { description: "The name of the token", type: "string" },
      method: { type: "string" },
      command: { description: "The Redis command", type: "string" },
      status: { type: "integer" },
      code: { type: "string" },
      outcome: { type: "string" },
      request_id: { type: "string" },
      traceparent: { type: "string" },
      keyspace: { type: "string" },
      shard: { type: "integer" },
      leader: { type: "string" },
      sent_to: { type: "string" },
      attempts: { type: "integer" },
      retry_reason: { type: "string" },
      phases_ms: {
        description: "The parts of `total_ms`, in their order",
        type: "object",
        additionalProperties: { type: "integer" },
      },
    },
  },
  SettingDescription: {
    description: "A cluster setting that the responding server knows",
    type: "object",
    required: ["name", "default", "valid", "meaning"],
    properties: {
      name: { type: "string" },
      default: { type: ["number", "boolean"] },
      valid: { description: "The valid values, in words", type: "string" },
      meaning: { type: "string" },
    },
  },
} as const;
