/** Bodies of the requests and responses of `/v1/admin/scrub`. */
export const scrubSchemas = {
  ShardScrub: {
    type: "object",
    required: ["state", "checked_at"],
    properties: {
      state: { description: "See `ScrubSummary`", type: "string", enum: ["ok", "unchecked", "mismatch"] },
      checked_at: {
        description: "The start of the last check that read all voters",
        type: ["string", "null"],
      },
    },
  },
  ScrubSummary: {
    description: "Counts all shards, with the internal ones and placement, which is shard 0",
    type: "object",
    required: ["ok", "unchecked", "mismatch", "overdue", "oldest_age_ms"],
    properties: {
      ok: { description: "All present voters were read, and agreed", type: "integer" },
      unchecked: {
        description: "The shard or a voter has had no full check, or the last check failed",
        type: "integer",
      },
      mismatch: { description: "Replicas differed, and no full check has passed since", type: "integer" },
      overdue: { description: "Without a full check for twice `scrub_interval_ms`", type: "integer" },
      oldest_age_ms: { description: "The longest time that a shard has had no full check", type: "integer" },
    },
  },
  NewScrub: {
    type: "object",
    additionalProperties: false,
    properties: { shard: { description: "Default: all shards", type: "integer", minimum: 0 } },
    examples: [{}],
  },
  ScrubReceipt: {
    type: "object",
    required: ["id"],
    properties: { id: { description: "The id of the run", type: "integer" } },
  },
  ScrubRun: {
    description: "The latest scrub that an operator has requested",
    type: "object",
    required: ["id", "state", "started_at", "total", "checked", "skipped", "skips"],
    properties: {
      id: { type: "integer" },
      state: { type: "string", enum: ["running", "done", "cancelled"] },
      shard: { description: "Absent if the run covers all shards", type: "integer" },
      started_at: { type: "string" },
      total: { type: "integer" },
      checked: { description: "The shards of which all voters were compared", type: "integer" },
      skipped: { description: "The other shards, after the run has ended", type: "integer" },
      skips: { description: "At most 100", type: "array", items: { $ref: "#/components/schemas/ScrubSkip" } },
    },
  },
  ScrubSkip: {
    type: "object",
    required: ["shard", "reason"],
    properties: { shard: { type: "integer" }, reason: { type: "string" } },
  },
  ScrubRead: {
    description: "A check in flight",
    type: "object",
    required: ["shard", "bytes"],
    properties: { shard: { type: "integer" }, bytes: { description: "Read so far", type: "integer" } },
  },
  RowsDigest: {
    description: "One kind of rows of one replica",
    type: "object",
    required: ["node", "kind", "rows", "bytes", "hash"],
    properties: {
      node: { type: "string" },
      kind: { type: "string" },
      rows: { type: "integer" },
      bytes: { type: "integer" },
      hash: { type: "string" },
    },
  },
  Mismatch: {
    description: "The latest check at which the replicas of a shard differed",
    type: "object",
    required: ["shard", "resolved", "found_at", "found_in", "index", "digests"],
    properties: {
      shard: { type: "integer" },
      resolved: { description: "A later full check has passed", type: "boolean" },
      found_at: { type: "string" },
      found_in: { description: "The shard that was checked, before any split or merge", type: "integer" },
      index: { description: "The position in that shard's log", type: "integer" },
      digests: { type: "array", items: { $ref: "#/components/schemas/RowsDigest" } },
    },
  },
  Scrub: {
    type: "object",
    required: ["shards", "reading", "mismatches"],
    properties: {
      shards: { $ref: "#/components/schemas/ScrubSummary" },
      reading: { type: "array", items: { $ref: "#/components/schemas/ScrubRead" } },
      mismatches: {
        description: "At most 100, the unresolved ones first",
        type: "array",
        items: { $ref: "#/components/schemas/Mismatch" },
      },
      run: { $ref: "#/components/schemas/ScrubRun" },
    },
  },
} as const;
