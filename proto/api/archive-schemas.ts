/** Bodies of the requests and responses of `/v1/admin/archives`. Times are commit times. */
export const archiveSchemas = {
  Archive: {
    description: "An archive of this cluster, as its archiver last reported it",
    type: "object",
    required: ["id", "location", "by", "state", "gaps", "gap_count", "gap_ms", "lag_ms", "contact_age_ms"],
    properties: {
      id: { description: "The first 12 digits of the archive's id", type: "string" },
      location: { type: "string" },
      keyspace: { description: "Present if the archive is partial: its only keyspace", type: "string" },
      by: { description: "The name of the archiver's token", type: "string" },
      state: {
        description:
          "Only `ok` means that an archiver reports, and has checked that a recent state can be restored",
        type: "string",
        enum: ["ok", "starting", "lagging", "unchecked", "damaged", "stopped", "silent"],
      },
      problem: { description: "What needs attention; possible in the state `ok` too", type: "string" },
      restorable: { $ref: "#/components/schemas/ArchivePeriod" },
      gaps: {
        description: "The latest gaps after the first restorable time",
        type: "array",
        items: { $ref: "#/components/schemas/ArchiveGap" },
      },
      gap_count: { type: "integer" },
      gap_ms: { description: "The length of all gaps", type: "integer" },
      lag_ms: { description: "The age of the latest restorable state, at the last contact", type: "integer" },
      contact_age_ms: { description: "The time since the archiver's last report", type: "integer" },
      check_age_ms: {
        description: "The time since the archiver last looked for every object that the latest state needs",
        type: "integer",
      },
      loss: { $ref: "#/components/schemas/ArchiveLoss" },
      base_request: {
        description: "When a base was requested that is not complete yet, in µs since 1970",
        type: "integer",
      },
    },
  },
  ArchivePeriod: {
    description: "the first and the last restorable time",
    type: "object",
    required: ["from", "to"],
    additionalProperties: false,
    properties: {
      from: { $ref: "#/components/schemas/Micros" },
      to: { $ref: "#/components/schemas/Micros" },
    },
  },
  ArchiveGap: {
    description: "a period that cannot be restored",
    type: "object",
    required: ["from", "to", "reason"],
    additionalProperties: false,
    properties: {
      from: { $ref: "#/components/schemas/Micros" },
      to: { $ref: "#/components/schemas/Micros" },
      reason: { $ref: "#/components/schemas/ReportText" },
    },
  },
  ArchiveLoss: {
    description: "the latest object that was found missing, and the end of the archive at that moment",
    type: "object",
    required: ["time", "detail"],
    additionalProperties: false,
    properties: {
      time: { $ref: "#/components/schemas/Micros" },
      detail: { $ref: "#/components/schemas/ReportText" },
    },
  },
  ArchiveReport: {
    type: "object",
    required: ["archive", "cluster", "location", "gaps", "gap_count", "gap_ms", "lag_ms"],
    additionalProperties: false,
    properties: {
      archive: { description: "the archive's whole id", type: "string", pattern: "^[0-9a-f]{32}$" },
      cluster: { description: "the id of the archived cluster", type: "string", maxLength: 128 },
      location: { $ref: "#/components/schemas/ReportText" },
      keyspace: { $ref: "#/components/schemas/Name" },
      restorable: { $ref: "#/components/schemas/ArchivePeriod" },
      gaps: { type: "array", maxItems: 8, items: { $ref: "#/components/schemas/ArchiveGap" } },
      gap_count: { type: "integer", minimum: 0 },
      gap_ms: { type: "integer", minimum: 0 },
      lag_ms: { type: "integer", minimum: 0 },
      check_age_ms: { type: "integer", minimum: 0 },
      loss: { $ref: "#/components/schemas/ArchiveLoss" },
      damaged: { description: "true until a new base has made up for the loss", type: "boolean" },
      error: { $ref: "#/components/schemas/ReportText" },
      stopped: { description: "true in the last report of an archiver", type: "boolean" },
      base_served: {
        description: "the `base_request` whose bases are complete",
        type: "integer",
        minimum: 1,
      },
    },
    examples: [
      {
        archive: "5b1c9e0f7a2d4c6e8b3f1a0d9c7e5b42",
        cluster: "3f1c0de2948b9a17",
        location: "s3://backups/prod",
        gaps: [],
        gap_count: 0,
        gap_ms: 0,
        lag_ms: 600,
      },
    ],
  },
  ArchiveReceipt: {
    type: "object",
    required: ["id"],
    properties: {
      id: { type: "string" },
      base_request: { description: "Present while a base is requested; see `Archive`", type: "integer" },
    },
  },
  Micros: { description: "µs since 1970", type: "integer", minimum: 0, maximum: 4_503_599_627_370_496 },
  ReportText: {
    description: "one line of at most 400 characters",
    type: "string",
    maxLength: 400,
    pattern: "^[^\\u0000-\\u001f\\u007f-\\u009f]*$",
  },
} as const;
