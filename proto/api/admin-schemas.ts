/** Responses of the admin API. A null means that the value is currently unknown. */
export const adminSchemas = {
  Cluster: {
    description: "The status of the cluster",
    type: "object",
    required: [
      "cluster",
      "cluster_id",
      "version",
      "placement",
      "nodes",
      "shards",
      "shard_conditions",
      "can_lose",
      "survival",
      "empty_nodes",
      "config",
      "tiers",
      "scrub",
      "archives",
    ],
    properties: {
      cluster: { type: ["string", "null"] },
      cluster_id: { type: ["string", "null"] },
      version: {
        description: "The cluster version: the highest version that every node supports. It never decreases",
        type: ["integer", "null"],
      },
      placement: {
        type: "object",
        required: ["leader", "term", "members"],
        properties: {
          leader: { type: "string" },
          term: { type: ["integer", "null"] },
          members: { type: "array", items: { type: "string" } },
          warning: {
            description: "Present if placement tolerates fewer failures than the data, with a remedy",
            type: "string",
          },
        },
      },
      nodes: {
        type: "object",
        required: ["up", "suspect", "down", "draining", "sick"],
        properties: {
          up: { type: "integer" },
          suspect: { type: "integer" },
          down: { type: "integer" },
          draining: { type: "integer" },
          damaged: {
            description: "Nodes whose store is damaged. Absent if none is",
            type: "integer",
          },
          saturated: { description: "Nodes with a `saturation`. Absent if none has one", type: "integer" },
          nats_denied: { description: "Nodes with a `nats_denial`. Absent if none has one", type: "integer" },
          slow: { description: "Nodes with a `slowness`. Absent if none has one", type: "integer" },
          sick: {
            description: "Nodes with an unhealthy disk; see each node's `ailment`",
            type: "integer",
          },
        },
      },
      shards: {
        type: "object",
        required: ["total", "healthy", "under_replicated", "leaderless"],
        properties: {
          total: { type: "integer" },
          healthy: { type: "integer" },
          under_replicated: { type: "integer" },
          leaderless: { type: "integer" },
        },
      },
      shard_conditions: { $ref: "#/components/schemas/ShardConditions" },
      keyspaces_created: {
        description: "The `serial` of the latest keyspace, even if it is deleted",
        type: "integer",
      },
      can_lose: {
        description: "How many arbitrary nodes can fail now without any shard losing its quorum",
        type: "object",
        required: ["nodes", "reason"],
        properties: {
          nodes: { type: "integer" },
          reason: { type: "string" },
          limited_by: {
            description: "The kind of group that has the smallest margin; placement, if it ties with a shard",
            type: "string",
            enum: ["placement", "shard"],
          },
        },
      },
      survival: {
        type: "object",
        required: ["host", "zone"],
        properties: {
          host: { $ref: "#/components/schemas/Survival" },
          zone: { $ref: "#/components/schemas/Survival" },
        },
      },
      empty_nodes: {
        description: "The nodes without data, except those that are leaving the cluster",
        type: "array",
        items: { $ref: "#/components/schemas/EmptyNodes" },
      },
      balancing_held_until: {
        description: "Present while a cancelled rebalance holds automatic balancing",
        type: "string",
      },
      config: { $ref: "#/components/schemas/Settings" },
      tiers: { $ref: "#/components/schemas/Tiers" },
      closed: { description: "True while the cluster is closed to clients", type: "boolean" },
      rebuild_source: {
        description: "The source of the rebuild that has begun or, if the cluster is open, has finished",
        type: "string",
      },
      tokens_version: { description: "Rises with each change of the stored tokens", type: "integer" },
      scrub: { $ref: "#/components/schemas/ScrubSummary" },
      shard_clocks: { $ref: "#/components/schemas/ShardClocks" },
      idempotency: { $ref: "#/components/schemas/IdempotencyRetention" },
      archives: {
        type: "array",
        items: { $ref: "#/components/schemas/Archive" },
      },
      standby: {
        description: "True while the cluster is a standby; see `/v1/admin/standby`",
        type: "boolean",
      },
    },
  },
  ShardClocks: {
    description: "The clocks of the shards, compared with the time of their leaders",
    type: "object",
    required: ["checked", "ahead", "ahead_ms"],
    properties: {
      checked: { description: "The shards whose leader has reported its comparison", type: "integer" },
      ahead: { description: "Those whose clock is more than a minute ahead", type: "integer" },
      ahead_ms: { description: "The largest lead of those", type: "integer" },
    },
  },
  IdempotencyRetention: {
    description: "How long the shards retain the results under the idempotency keys that callers choose",
    type: "object",
    required: ["checked", "shortened", "window_ms"],
    properties: {
      checked: { description: "The shards whose leader has reported it", type: "integer" },
      shortened: {
        description: "Those that have dropped results before `idempotency_keep_ms` had passed",
        type: "integer",
      },
      window_ms: { description: "The shortest retention", type: "integer" },
    },
  },
  Survival: {
    description:
      "Whether placement and all shards would keep a quorum of healthy voters after the loss of any one host, or any one zone",
    type: "object",
    required: ["survives", "reason"],
    properties: {
      survives: { description: "Null unless the nodes' labels name at least two", type: ["boolean", "null"] },
      reason: { type: "string" },
    },
  },
  EmptyNodes: {
    description: "Nodes that have no voting replica of any user shard, for one reason",
    type: "object",
    required: ["nodes", "cause", "reason"],
    properties: {
      nodes: { type: "array", items: { type: "string" } },
      cause: {
        description: "`pending` ends by itself. Later releases may add causes",
        type: "string",
        enum: [
          "pending",
          "too_few_shards",
          "no_shards",
          "weight",
          "balancing_off",
          "unusable",
          "disk",
          "failure_domains",
          "unhealthy_shards",
          "move_failed",
        ],
      },
      reason: { description: "Why they are empty, and when that changes", type: "string" },
    },
  },
  Tiers: {
    description:
      "Data and reads by tier. Hot data is in the memory of any node, and also on a warm or cold disk",
    type: "object",
    required: ["hot", "warm", "cold", "misplaced_replicas"],
    properties: {
      hot: { $ref: "#/components/schemas/TierUsage" },
      warm: { $ref: "#/components/schemas/TierUsage" },
      cold: { $ref: "#/components/schemas/TierUsage" },
      misplaced_replicas: { description: "Replicas that are not on their shard's tier", type: "integer" },
      note: { description: "Present while the label `tier=cold` has no effect", type: "string" },
    },
  },
  TierUsage: {
    type: "object",
    required: ["nodes", "bytes", "reads_per_s", "read_share"],
    properties: {
      nodes: { type: "integer" },
      bytes: {
        description: "An estimate of the keys and values, with every replica counted",
        type: "integer",
      },
      reads_per_s: { description: "The average of the last ten seconds", type: "number" },
      read_share: {
        description: "The fraction of all reads, or null without reads",
        type: ["number", "null"],
      },
    },
  },
  ShardTier: {
    description:
      "The tier on which a shard belongs, and why. The times are null unless the keyspace's tier is `auto`",
    type: "object",
    required: ["name", "keyspace_tier", "temperature", "quiet_ms", "busy_ms", "misplaced_replicas", "reason"],
    properties: {
      name: { type: "string", enum: ["warm", "cold"] },
      keyspace_tier: { type: "string", enum: ["warm", "cold", "auto"] },
      temperature: {
        description:
          "Writes and reads that miss memory, per second. Under `auto`, that of a whole hash keyspace",
        type: ["number", "null"],
      },
      quiet_ms: { description: "The progress towards `cold_after_ms`", type: ["integer", "null"] },
      busy_ms: { description: "The progress towards `warm_after_ms`", type: ["integer", "null"] },
      misplaced_replicas: { type: "integer" },
      reason: { type: "string" },
    },
  },
  Settings: {
    description: "The cluster settings, by name",
    type: "object",
    additionalProperties: { type: ["number", "boolean"] },
    examples: [{ split_bytes: 268435456, rebalance_enabled: true }],
  },
  Node: {
    description: "A node",
    type: "object",
    required: [
      "name",
      "id",
      "state",
      "liveness",
      "membership",
      "http",
      "pid",
      "labels",
      "weight",
      "version",
      "supports",
      "replicas",
      "leaders",
      "bytes",
      "disk_free_bytes",
      "heartbeat_age_ms",
      "fsync_p99_ms",
      "started_at",
      "joined_at",
      "clock_off",
      "ailment",
    ],
    properties: {
      name: { type: "string" },
      id: { type: "integer" },
      state: {
        description: "The node's `liveness` while its `membership` is `active`, otherwise its `membership`",
        type: "string",
        enum: ["up", "suspect", "down", "draining", "decommissioning", "decommissioned"],
      },
      liveness: { type: "string", enum: ["up", "suspect", "down"] },
      membership: { type: "string", enum: ["active", "draining", "decommissioning", "decommissioned"] },
      http: { type: "string" },
      pid: { type: ["integer", "null"] },
      labels: { $ref: "#/components/schemas/Labels" },
      tier: {
        description: "`cold` if the label `tier=cold` is in force",
        type: "string",
        enum: ["warm", "cold"],
      },
      weight: { type: "number" },
      version: { description: "The package version of the node's build", type: "string" },
      commit: { description: "The commit of the node's build, if the build knows it", type: "string" },
      supports: {
        description: "The highest cluster version that the node's build supports",
        type: "integer",
      },
      replicas: { type: "integer" },
      leaders: { type: "integer" },
      internal: {
        description:
          "The part of `replicas` and `leaders` in the internal keyspace, which counts only while it is unhealthy",
        type: "object",
        required: ["replicas", "leaders"],
        properties: { replicas: { type: "integer" }, leaders: { type: "integer" } },
      },
      joining: {
        description: "True if the node is suspect only because it has just joined",
        type: "boolean",
      },
      bytes: {
        description: "An estimate of its keys and their history, before compression",
        type: ["integer", "null"],
      },
      history_bytes: {
        description: "The part of `bytes` that is key history, as the leaders of its shards report it",
        type: ["integer", "null"],
      },
      history_budget_bytes: {
        description:
          "The limit of `history_bytes` by `history_disk_percent` and the free space; null without one",
        type: ["integer", "null"],
      },
      disk_free_bytes: { type: ["integer", "null"] },
      heartbeat_age_ms: { type: ["integer", "null"] },
      fsync_p99_ms: { type: ["number", "null"] },
      started_at: { type: ["string", "null"] },
      joined_at: { type: "string" },
      clock_off: { description: "Whether the node's clock skew exceeds max_clock_skew_ms", type: "boolean" },
      damage: {
        description:
          "Present while the node's store is damaged: the error, and what its replacement waits for",
        type: "string",
      },
      ailment: {
        description:
          "The condition of an unhealthy disk. Such a node transfers its leaderships where possible and receives no new replicas",
        type: ["string", "null"],
        enum: ["slow_disk", "low_space", "no_space", null],
      },
      cores: {
        description:
          "How busy the node was in the last ten seconds, as a share of one core. Waits for a core count as busy. Null unless the node is up and reports it",
        type: ["number", "null"],
      },
      capacity_cores: {
        description: "The limit of `cores`: 1, or the lower CPU quota of the node's container",
        type: ["number", "null"],
      },
      saturation: { $ref: "#/components/schemas/Saturation" },
      nats_denial: {
        description: "Present while the permissions of the node's NATS login lack a subject, which it names",
        type: "string",
      },
      slowness: {
        description:
          "Present while the node avoids leadership, because it has responded much more slowly than its peers. The values are the last such 90th percentiles",
        type: "object",
        required: ["round_trip_ms", "peers_round_trip_ms"],
        properties: { round_trip_ms: { type: "integer" }, peers_round_trip_ms: { type: "integer" } },
      },
      disk: {
        description: "Not in lists. Null if the node does not respond",
        anyOf: [{ $ref: "#/components/schemas/DiskUsage" }, { type: "null" }],
      },
      compaction: {
        description: "Not in lists. The latest requested compaction since the node started",
        anyOf: [{ $ref: "#/components/schemas/Compaction" }, { type: "null" }],
      },
    },
  },
  Saturation: {
    description: "Present while a node has hardly any CPU time left",
    type: "object",
    required: ["cause", "detail"],
    properties: {
      cause: {
        description: "Why it is still saturated. Placement resolves only `balancing` by itself",
        type: "string",
        enum: [
          "balancing",
          "no_room",
          "shared_cores",
          "one_key",
          "ascending_keys",
          "related_keys",
          "other_work",
          "disabled",
        ],
      },
      detail: { description: "The cause and its remedy in words", type: "string" },
    },
  },
  DiskUsage: {
    description: "The sizes of the files in a node's data directory",
    type: "object",
    required: [
      "total_bytes",
      "tables_bytes",
      "blobs_bytes",
      "wal_bytes",
      "journal_bytes",
      "ballast_bytes",
      "other_bytes",
      "reclaimable_bytes",
    ],
    properties: {
      total_bytes: { type: "integer" },
      tables_bytes: { description: "Keys, and values below 2 KiB", type: "integer" },
      blobs_bytes: { description: "Larger values", type: "integer" },
      wal_bytes: { description: "RocksDB's write-ahead log", type: "integer" },
      journal_bytes: { description: "Recent writes and Raft logs", type: "integer" },
      ballast_bytes: { description: "Space that is reserved for a restart on a full disk", type: "integer" },
      other_bytes: { type: "integer" },
      reclaimable_bytes: {
        description:
          "An estimate of the deleted data that no compaction has freed yet, before compression. Not a part of the total",
        type: "integer",
      },
    },
  },
  Compaction: {
    description: "A compaction of a node's store that an operator requested",
    type: "object",
    required: ["state", "started_at", "done_bytes", "total_bytes", "error"],
    properties: {
      state: { type: "string", enum: ["running", "done", "failed"] },
      started_at: { type: "string" },
      done_bytes: { type: "integer" },
      total_bytes: {
        description: "An estimate of the node's live data, before compression",
        type: "integer",
      },
      error: { description: "Why it failed", type: ["string", "null"] },
    },
  },
  Labels: {
    description:
      "an object of at most 32 labels, whose names and values consist of letters, digits and . _ / : -",
    type: "object",
    maxProperties: 32,
    propertyNames: { pattern: "^[A-Za-z0-9][A-Za-z0-9._/-]{0,62}$" },
    additionalProperties: { type: "string", pattern: "^[A-Za-z0-9._/:-]{1,128}$" },
    examples: [{ zone: "a" }],
  },
  Epoch: {
    description: "`version` increases with each split or merge, `conf_version` with each membership change",
    type: "object",
    required: ["version", "conf_version"],
    properties: { version: { type: "integer" }, conf_version: { type: "integer" } },
  },
  Replica: {
    type: "object",
    required: ["node", "replica_id", "role", "match_lag", "state"],
    properties: {
      node: { type: "string" },
      replica_id: { type: "integer" },
      role: { type: "string", enum: ["voter", "learner"] },
      match_lag: {
        description: "The number of log entries by which the replica lags",
        type: ["integer", "null"],
      },
      state: {
        type: "string",
        enum: ["missing", "creating", "leader", "joining", "leaving", "snapshot", "catching_up", "follower"],
      },
    },
  },
  Shard: {
    description: "A shard",
    type: "object",
    required: [
      "id",
      "keyspace",
      "start",
      "end",
      "epoch",
      "replicas",
      "leader",
      "term",
      "bytes",
      "keys",
      "writes_per_s",
      "reads_per_s",
      "health",
    ],
    properties: {
      id: { type: "integer" },
      keyspace: { type: ["string", "null"] },
      start: { description: "The encoded key in lower-case hex; empty if unbounded", type: "string" },
      end: { type: "string" },
      epoch: { $ref: "#/components/schemas/Epoch" },
      replicas: { type: "array", items: { $ref: "#/components/schemas/Replica" } },
      leader: { type: ["string", "null"] },
      term: { type: ["integer", "null"] },
      bytes: { description: "An estimate, like `keys`", type: ["integer", "null"] },
      history_bytes: { description: "The part of `bytes` that is key history", type: ["integer", "null"] },
      keys: { type: ["integer", "null"] },
      writes_per_s: { type: ["number", "null"] },
      reads_per_s: { type: ["number", "null"] },
      cores: {
        description: "The part of its nodes' `cores` that all its replicas cause; null if unknown",
        type: ["number", "null"],
      },
      // Generators would name this type like the schema `ShardTier`.
      tier: {
        title: "AssignedTier",
        description: "The tier on which the shard belongs",
        type: "string",
        enum: ["warm", "cold"],
      },
      temperature: { description: "Writes and reads that miss memory, per second", type: ["number", "null"] },
      health: { type: "string", enum: ["healthy", "under_replicated", "leaderless"] },
      condition: {
        description: "What `health` means; see `ConditionCounts`",
        type: "string",
        enum: ["healthy", "changing", "degraded", "unavailable"],
      },
      scrub: { $ref: "#/components/schemas/ShardScrub" },
      operation: { description: "The id of the operation that is running on the shard", type: "string" },
    },
  },
  Location: {
    description: "The location of a key",
    type: "object",
    required: ["shard", "leader", "replicas", "epoch"],
    properties: {
      shard: { type: "integer" },
      leader: { type: ["string", "null"] },
      replicas: { type: "array", items: { type: "string" } },
      epoch: { $ref: "#/components/schemas/Epoch" },
    },
    examples: [
      { shard: 7, leader: "n2", replicas: ["n1", "n2", "n3"], epoch: { version: 1, conf_version: 3 } },
    ],
  },
  Why: {
    description: "The location of a key, and the placement decisions that led to it, oldest first",
    type: "object",
    required: ["shard", "leader", "replicas", "epoch", "keyspace", "tier", "copysets", "decisions"],
    properties: {
      shard: { type: "integer" },
      leader: { type: ["string", "null"] },
      replicas: { type: "array", items: { type: "string" } },
      epoch: { $ref: "#/components/schemas/Epoch" },
      keyspace: { type: ["string", "null"] },
      tier: { $ref: "#/components/schemas/ShardTier" },
      copysets: {
        description: "The nodes of each copyset that holds a replica of the shard; normally there is one",
        type: "array",
        items: { type: "array", items: { type: "string" } },
      },
      decisions: {
        type: "array",
        items: {
          type: "object",
          required: ["at", "kind", "reason"],
          properties: { at: { type: "string" }, kind: { type: "string" }, reason: { type: "string" } },
        },
      },
    },
  },
  Keyspace: {
    description: "A keyspace",
    type: "object",
    required: ["name", "partition", "shards", "replicas"],
    properties: {
      name: { type: "string" },
      serial: {
        description:
          "Numbers the keyspaces in the order of their creation, from 1. Absent in the response to a creation",
        type: "integer",
      },
      partition: { type: "string", enum: ["hash", "range"] },
      slots: { type: "integer" },
      shards: { type: "integer" },
      replicas: { type: "integer" },
      tier: { type: "string", enum: ["warm", "cold", "auto"] },
      history_ms: { description: "How long old versions are kept; 0 without key history", type: "integer" },
      bytes: {
        description:
          "The estimated size of one replica, without key history and without shards that have no leader",
        type: "integer",
      },
      history_bytes: { description: "The estimated size of one replica's key history", type: "integer" },
      history_window_ms: {
        description: "How far back all keys can be read now. Null while a shard has not reported its window",
        type: ["integer", "null"],
      },
      history_expected_ms: {
        description:
          "The window that fits at the rate of writes of the last few minutes, up to `history_ms`. Absent without a known window",
        type: "integer",
      },
      history_problem: {
        description: "Present if a limit has shortened the window, or will: the cause and a remedy",
        type: "string",
      },
      max_bytes: { description: "The size limit; absent without one", type: "integer" },
      full: { description: "With a limit: whether writes that add data are rejected", type: "boolean" },
    },
    examples: [
      { name: "users", partition: "hash", slots: 256, shards: 16, replicas: 3, tier: "warm", history_ms: 0 },
    ],
  },
  Blocker: {
    type: "object",
    required: ["reason"],
    properties: {
      shard: { type: "integer" },
      node: { type: "string" },
      reason: { type: "string" },
      too_few_replicas: {
        description:
          "For can-stop: true if the group's other voters are healthy, so that waiting cannot help",
        type: "boolean",
      },
    },
  },
  Step: {
    type: "object",
    required: ["shard", "action", "from", "to", "reason", "bytes", "eta_ms"],
    properties: {
      shard: { type: "integer" },
      split_from: {
        description:
          "Present if the shard does not exist yet: the shard whose split will create it. `shard` is then its expected id",
        type: "integer",
      },
      action: { type: "string", enum: ["move", "transfer_leader"] },
      from: { type: "string" },
      to: { type: "string" },
      reason: { type: "string" },
      bytes: { type: "integer" },
      eta_ms: { type: "integer" },
    },
  },
  PlannedSplit: {
    type: "object",
    required: ["shard", "ways", "bytes", "reason"],
    properties: {
      shard: { type: "integer" },
      ways: { description: "The number of parts, which have about equal sizes", type: "integer" },
      bytes: { description: "The shard's size. A split copies no keys", type: "integer" },
      reason: { type: "string" },
    },
  },
  Plan: {
    description: "The planned steps. They have been started unless this is a dry run",
    type: "object",
    required: ["plan", "steps", "blockers", "imbalance", "eta_ms", "reason"],
    properties: {
      operation: { description: "Absent in a dry run", type: "string" },
      plan: {
        description: "The id of the plan. Send it in a later request to run exactly these steps",
        type: "string",
      },
      splits: {
        description:
          "Present if `split` was requested. They run before `steps`, whose sizes assume equal parts",
        type: "array",
        items: { $ref: "#/components/schemas/PlannedSplit" },
      },
      steps: { type: "array", items: { $ref: "#/components/schemas/Step" } },
      needs_splits: {
        description: "Present if a rebalance with `split` would improve the result",
        type: "boolean",
      },
      empty_nodes: {
        description: "The nodes that a rebalance leaves without data",
        type: "array",
        items: { $ref: "#/components/schemas/EmptyNodes" },
      },
      blockers: { type: "array", items: { $ref: "#/components/schemas/Blocker" } },
      warnings: {
        description: "Present if the change reduces the failures that some group survives",
        type: "array",
        items: { type: "string" },
      },
      distribution: {
        description: "The expected result for each node. Only in a dry run",
        type: "array",
        items: { $ref: "#/components/schemas/NodeShare" },
      },
      imbalance: {
        description: "(most − least) ÷ mean of what the plan balances among the nodes",
        type: "object",
        required: ["before", "after"],
        properties: {
          of: {
            description: "Replicas by count and size, leaders by count, or load, which is CPU time",
            type: "string",
            enum: ["replicas", "leaders", "load"],
          },
          before: { type: "number" },
          after: { type: "number" },
        },
      },
      eta_ms: { type: "integer" },
      eta_assumed: {
        description: "Present if `eta_ms` assumes a rate, because no copy has been measured yet",
        type: "boolean",
      },
      reason: { type: "string" },
    },
  },
  Preview: {
    description: "The change of a dry run is valid, and was not made",
    type: "object",
    required: ["warnings"],
    properties: {
      warnings: {
        description: "How the change would reduce fault tolerance",
        type: "array",
        items: { type: "string" },
      },
    },
  },
  Begun: {
    description: "The operation has started or, with `wait`, was still running at the timeout",
    type: "object",
    required: ["operation"],
    properties: {
      operation: { description: "The id of an operation", type: "string" },
      warnings: {
        description: "Present if the change reduces the failures that some group survives",
        type: "array",
        items: { type: "string" },
      },
    },
    examples: [{ operation: "12" }],
  },
  Operation: {
    description: "A long-running change to the cluster",
    type: "object",
    required: [
      "id",
      "kind",
      "state",
      "progress",
      "eta_ms",
      "steps_done",
      "steps_total",
      "reason",
      "started_at",
    ],
    properties: {
      id: { type: "string" },
      kind: { type: "string" },
      node: { type: "string" },
      shard: { type: "integer" },
      into: { description: "The shard that takes over the keys", type: "integer" },
      from: { type: "string" },
      to: { type: "string" },
      part_of: { description: "The id of the parent operation", type: "string" },
      plan: { type: "string" },
      state: { type: "string", enum: ["running", "done", "failed", "cancelled"] },
      progress: { type: "number", minimum: 0, maximum: 1 },
      eta_ms: { type: "integer" },
      eta_assumed: {
        description: "Present if `eta_ms` assumes a rate, because no copy has been measured yet",
        type: "boolean",
      },
      steps_done: { type: "integer" },
      steps_total: { type: "integer" },
      reason: { type: "string" },
      blocked_by: { description: "What the operation is waiting for", type: "string" },
      detail: { description: "Further explanation of the final state", type: "string" },
      started_at: { type: "string" },
      finished_at: { type: "string" },
      balancing_held_until: {
        description: "Present while this cancelled rebalance holds automatic balancing",
        type: "string",
      },
      steps: {
        description:
          "The moves and transfers of an operation that spans several shards. Its splits are listed as operations with `part_of`",
        type: "array",
        items: { $ref: "#/components/schemas/Task" },
      },
    },
  },
  Task: {
    type: "object",
    required: ["shard", "action", "from", "to", "state", "reason", "bytes"],
    properties: {
      shard: { type: "integer" },
      split_from: { description: "As in `Step`, until the split has created the shard", type: "integer" },
      action: { type: "string", enum: ["move", "transfer_leader"] },
      from: { type: "string" },
      to: { type: "string" },
      state: { type: "string", enum: ["waiting", "running", "done", "failed", "cancelled"] },
      reason: { type: "string" },
      bytes: { type: "integer" },
      operation: {
        description: "The id of the operation that runs this step, or last ran it",
        type: "string",
      },
      detail: { description: "The reason for the most recent failure", type: "string" },
    },
  },
  StoppableNode: {
    description: "The node can be stopped now",
    type: "object",
    required: ["name", "reason"],
    properties: { name: { type: "string" }, reason: { type: "string" } },
  },
  RemovedNode: {
    description: "The node was removed permanently",
    type: "object",
    required: ["name", "id", "deleted"],
    properties: { name: { type: "string" }, id: { type: "integer" }, deleted: { type: "boolean" } },
  },
  Snapshots: {
    description: "The number of replicas that compacted their logs",
    type: "object",
    required: ["snapshots"],
    properties: { snapshots: { type: "integer" } },
    examples: [{ snapshots: 48 }],
  },
  LocalView: {
    description: "One node's own view of the cluster, available without a quorum",
    type: "object",
    required: ["node", "at", "cluster_id", "nodes", "groups"],
    properties: {
      node: { type: "string" },
      at: { type: "string" },
      cluster_id: { type: "string" },
      nats_connected: { type: "boolean" },
      nats_denial: { description: "As in `Node`", type: "string" },
      nodes: {
        description: "The other nodes that this node knows of",
        type: "array",
        items: {
          type: "object",
          required: ["name", "http", "up", "heard_at"],
          properties: {
            name: { type: "string" },
            http: { type: "string" },
            up: { description: "Whether a heartbeat arrived recently", type: "boolean" },
            heard_at: {
              description:
                "The time of the last heartbeat, or null if none has arrived since this node started",
              type: ["string", "null"],
            },
          },
        },
      },
      groups: {
        description: "The Raft groups with a replica on this node. Group 0 is placement",
        type: "array",
        items: {
          type: "object",
          required: ["id", "has_quorum", "leader", "leaderless_since", "replicas"],
          properties: {
            id: { type: "integer" },
            has_quorum: {
              description: "Whether a quorum of the replicas is on nodes that are up",
              type: "boolean",
            },
            leader: { type: ["string", "null"] },
            leaderless_since: { type: ["string", "null"] },
            replicas: {
              description: "The names of the replicas' nodes",
              type: "array",
              items: { type: "string" },
            },
          },
        },
      },
    },
  },
  Event: {
    description: "A cluster event",
    type: "object",
    required: ["id", "at", "kind", "reason"],
    properties: {
      id: {
        description: "Increases with each event, even across changes of the placement leader",
        type: "integer",
      },
      at: { type: "string" },
      kind: { type: "string" },
      reason: { type: "string" },
      routine: {
        description: "True for a step of everyday work on one shard, such as a move",
        type: "boolean",
      },
      shard: { type: "integer" },
      node: { type: "string" },
    },
  },
} as const;
