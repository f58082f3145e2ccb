/** The body of `/v1/admin/audit`. */
export const auditSchemas = {
  AuditRecord: {
    type: "object",
    required: ["id", "time", "type", "by", "address", "server", "protocol", "operation", "target", "outcome"],
    properties: {
      id: { description: "Increases in the order in which records were stored", type: "integer" },
      time: { description: "When the operation started, by the clock of `server`", type: "string" },
      type: {
        description:
          "`admin`: an administrative change. `data`: a range delete, purge, undo or restore. `denied`: a token lacked the permission for one of those. `auth`: rejected credentials",
        type: "string",
        enum: ["admin", "data", "denied", "auth"],
      },
      by: { description: "The token's name, or a description in parentheses", type: "string" },
      address: { description: "The IP address of the connection's peer; empty without one", type: "string" },
      server: { description: "The node or router that received the request", type: "string" },
      protocol: { description: "`http`, `consul`, `redis`, `legacy`, or `local` for none", type: "string" },
      operation: { description: "Such as `createKeyspace`, `deleteRange` or `restore`", type: "string" },
      target: {
        description: "The parameters, as `name=value` with spaces between them. Long ones are truncated",
        type: "string",
      },
      outcome: {
        description:
          "`started`: no result was recorded. `partial`: the caller has not requested the remaining pages. `unknown`: it may have been applied",
        type: "string",
        enum: ["started", "ok", "partial", "failed", "unknown", "denied"],
      },
      code: { description: "The error code, or `replayed` for the repeat of a request", type: "string" },
      count: {
        description:
          "The keys that its requests have changed; a lower bound after an unknown outcome. For `denied` and `auth`, the requests",
        type: "integer",
      },
      action: { description: "Selects the operation's changes in key history", type: "string" },
    },
  },
} as const;
