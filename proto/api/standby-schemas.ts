/** Bodies of the requests and responses of `/v1/admin/standby` and `/v1/admin/promote`. */
export const standbySchemas = {
  Standby: {
    type: "object",
    required: ["state", "serial", "time", "revision"],
    properties: {
      state: {
        description:
          "`primary` accepts writes. `read_only` has no follower. `loading` has no consistent state, and rejects reads. `promoting` has fenced its follower, but still rejects writes",
        type: "string",
        enum: ["primary", "read_only", "loading", "following", "promoting"],
      },
      closed: { description: "True while a `primary` is closed to clients", type: "boolean" },
      serial: { description: "How often the cluster has become a standby", type: "integer" },
      time: { description: "The responding node's clock, in µs since 1970", type: "integer" },
      lag_ms: { description: "While it follows: `time` minus the time of the position", type: "integer" },
      revision: { description: "The revision of the position; 0 without one", type: "integer" },
      position: { $ref: "#/components/schemas/StandbyPosition" },
      contact: { $ref: "#/components/schemas/StandbyContact" },
      warning: {
        description: "Why the archive may have transactions that the standby lacks; also after a promotion",
        type: "string",
      },
    },
  },
  StandbyPosition: {
    description: "how far a follower has applied its archive",
    type: "object",
    required: ["id", "serial", "phase"],
    additionalProperties: false,
    properties: {
      id: { description: "the id of the load or of the promotion", type: "string", maxLength: 64 },
      serial: { description: "the standby's `serial`", type: "integer", minimum: 1 },
      phase: { type: "string", enum: ["loading", "following", "promoted"] },
      archive: { description: "the archive's id", type: "string", maxLength: 128 },
      follower: { description: "the id of the follower's process", type: "string", maxLength: 64 },
      time: {
        description: "the source's commit time up to which all transactions are applied",
        type: "integer",
        minimum: 0,
      },
      beyond: { description: "the number of applied transactions after `time`", type: "integer", minimum: 0 },
      load: {
        description:
          "the progress of a load from bases, which leads from the state at `from` to that at `to`",
        type: "object",
        required: ["to", "bases", "parts"],
        additionalProperties: false,
        properties: {
          from: { type: "integer", minimum: 0 },
          to: { type: "integer", minimum: 0 },
          bases: { type: "string", maxLength: 64 },
          parts: { type: "integer", minimum: 0 },
        },
      },
    },
  },
  StandbyContact: {
    description: "The last report of the position's replayer. Absent if it has sent none",
    type: "object",
    required: ["age_ms", "archive"],
    properties: {
      age_ms: { description: "The time since the report", type: "integer" },
      archive: { $ref: "#/components/schemas/FollowedArchive" },
    },
  },
  // It admits unknown fields, because a replayer may be of another release.
  FollowedArchive: {
    description: "what a replayer knows of its archive",
    type: "object",
    required: ["location", "end", "restorable_end", "read_age_ms"],
    properties: {
      location: { $ref: "#/components/schemas/ReportText" },
      keyspace: { $ref: "#/components/schemas/Name" },
      end: { $ref: "#/components/schemas/Micros" },
      restorable_end: { $ref: "#/components/schemas/Micros" },
      stopped: { description: "whether the archive has stopped advancing", type: "boolean" },
      read_age_ms: {
        description: "the time since the replayer last looked for the end",
        type: "integer",
        minimum: 0,
      },
      error: { $ref: "#/components/schemas/ReportText" },
    },
  },
  ReplayerReport: {
    type: "object",
    required: ["follower", "archive"],
    additionalProperties: false,
    properties: {
      follower: { description: "the `follower` of the position", type: "string", maxLength: 64 },
      archive: { $ref: "#/components/schemas/FollowedArchive" },
    },
    examples: [
      {
        follower: "3fa9c1d2",
        archive: { location: "s3://backups/a", end: 0, restorable_end: 0, read_age_ms: 0 },
      },
    ],
  },
  NewStandby: {
    type: "object",
    additionalProperties: false,
    properties: {
      serial: {
        description: "the `serial` that the cluster must have afterwards",
        type: "integer",
        minimum: 1,
      },
    },
    examples: [{}],
  },
  StandbyChanges: {
    type: "object",
    required: ["revision", "position", "changes"],
    additionalProperties: false,
    properties: {
      revision: { description: "the revision of the position to replace", type: "integer", minimum: 0 },
      position: { $ref: "#/components/schemas/StandbyPosition" },
      changes: {
        description: "at most 1,000 changes; one without a value is a delete",
        type: "array",
        maxItems: 1000,
        items: {
          type: "object",
          required: ["keyspace", "key"],
          additionalProperties: false,
          properties: {
            keyspace: { $ref: "#/components/schemas/Name" },
            key: { $ref: "#/components/schemas/Bytes" },
            value: { $ref: "#/components/schemas/Bytes" },
            content_type: { type: "string" },
            expires_ms: { type: "integer", minimum: 0, maximum: 8_640_000_000_000_000 },
          },
        },
      },
    },
    examples: [{ revision: 0, position: { id: "3fa9c1d2", serial: 1, phase: "loading" }, changes: [] }],
  },
  StandbyKeyspace: {
    type: "object",
    required: ["revision"],
    additionalProperties: false,
    properties: {
      revision: { description: "the revision of the position", type: "integer", minimum: 0 },
      create: { $ref: "#/components/schemas/NewKeyspace" },
      delete: { $ref: "#/components/schemas/Name" },
    },
    examples: [{ revision: 0, create: { name: "users" } }],
  },
  StandbyRevision: {
    type: "object",
    required: ["revision"],
    properties: { revision: { description: "The revision of the position", type: "integer" } },
  },
  Promotion: {
    type: "object",
    additionalProperties: false,
    properties: {
      force: {
        description:
          "true, to promote a standby that is loading, or whose archive advances or may have later writes",
        type: "boolean",
      },
      until: {
        description:
          "a commit time after which the primary accepts no write; the standby must have reached it",
        type: "integer",
        minimum: 0,
      },
    },
    examples: [{}],
  },
} as const;
