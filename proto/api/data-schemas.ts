/** Responses to single-key requests, non-JSON bodies, and the error format. */
export const dataSchemas = {
  Value: {
    description: "The value, with the Content-Type that it was written with",
    type: "string",
    contentMediaType: "*/*",
  },
  Written: {
    description: "The key was written",
    type: "object",
    required: ["revision"],
    properties: { revision: { $ref: "#/components/schemas/Revision" } },
    examples: [{ revision: 1795251623667083 }],
  },
  Deleted: {
    description: "The key was deleted, or did not exist",
    type: "object",
    required: ["deleted", "revision"],
    properties: {
      deleted: { type: "boolean" },
      revision: { $ref: "#/components/schemas/Revision" },
      cursor: {
        description:
          "Only with Kvorum-Parts: the purge is unfinished. Continue it with `DELETE /v1/scan?start=KEY&end=KEY%00&purge=true`",
        type: "string",
      },
    },
    examples: [{ deleted: true, revision: 1795251623667083 }],
  },
  Counted: {
    description: "The value after the increment",
    type: "object",
    required: ["value", "revision"],
    properties: {
      value: { type: "integer" },
      revision: { $ref: "#/components/schemas/Revision" },
      expires: { $ref: "#/components/schemas/Expiry" },
    },
    examples: [{ value: 12, revision: 1795251623667083 }],
  },
  Touched: {
    description: "The key's new expiry time",
    type: "object",
    required: ["revision", "expires"],
    properties: {
      revision: { $ref: "#/components/schemas/Revision" },
      expires: { $ref: "#/components/schemas/Expiry" },
    },
    examples: [{ revision: 1795251623667083, expires: "2026-12-17T12:00:00.000Z" }],
  },
  Expiry: { description: "The time at which the key expires", type: "string", format: "date-time" },
  Revision: {
    description: "Increases with every change of the key, even across deletion and re-creation",
    type: "integer",
    minimum: 1,
  },
  Bytes: {
    description: 'text, or {"base64":"…"} for bytes that are not UTF-8',
    anyOf: [
      { type: "string" },
      {
        type: "object",
        required: ["base64"],
        additionalProperties: false,
        properties: { base64: { type: "string" } },
      },
    ],
    examples: ["greeting", { base64: "/wA=" }],
  },
  Frames: {
    description:
      "Frames, each of which is the lengths of its head and body (32 bits, big-endian), the head in UTF-8, and the body. A request's head is `METHOD PATH`, and a response's is `INDEX STATUS`; header lines follow",
    type: "string",
    contentMediaType: "application/vnd.kvorum.multiplex",
  },
  Addresses: {
    description: "The nodes of the cluster, as far as this node knows them",
    type: "object",
    required: ["cluster_id", "nodes"],
    properties: {
      cluster_id: { description: "Equals `Kvorum-Cluster` of each node's `/readyz`", type: "string" },
      nodes: {
        type: "array",
        items: {
          type: "object",
          required: ["name", "address"],
          properties: {
            name: { type: "string" },
            address: { description: "The advertised host:port of the node's HTTP listener", type: "string" },
          },
        },
      },
    },
    examples: [{ cluster_id: "5f0c2a9e7b1d4c36", nodes: [{ name: "n1", address: "a.example:7401" }] }],
  },
  Routes: {
    description: "The shards of a keyspace, as far as this node knows them",
    type: "object",
    required: ["partition", "max_group_ops", "shards"],
    properties: {
      partition: { type: "string", enum: ["hash", "range"] },
      slots: { description: "For a hash keyspace: the number of slots", type: "integer" },
      max_group_ops: {
        description: "The largest size in the `groups` of a batch",
        type: "integer",
      },
      shards: {
        description: "In key order",
        type: "array",
        items: {
          type: "object",
          required: ["start", "leader", "voters"],
          properties: {
            start: {
              description:
                "The first key in base64; in a hash keyspace, the first slot as two big-endian bytes",
              type: "string",
            },
            leader: { description: "The name of the leader's node", type: ["string", "null"] },
            voters: {
              description: "The leader and the healthy voters, which serve reads",
              type: "array",
              items: { type: "string" },
            },
          },
        },
      },
    },
    examples: [
      {
        partition: "hash",
        slots: 256,
        max_group_ops: 250,
        shards: [
          { start: "", leader: "n1", voters: ["n1", "n2", "n3"] },
          { start: "AIA=", leader: "n2", voters: ["n1", "n2", "n3"] },
        ],
      },
    ],
  },
  Status: {
    description: "The check passed",
    type: "object",
    required: ["status"],
    properties: { status: { type: "string", enum: ["ok", "ready"] } },
    examples: [{ status: "ok" }],
  },
  OpenApi: { description: "An OpenAPI 3.1 document", type: "object", additionalProperties: true },
  Text: { description: "Plain text", type: "string", contentMediaType: "text/plain" },
  Script: { description: "JavaScript", type: "string", contentMediaType: "text/javascript" },
  Page: { description: "An HTML page", type: "string", contentMediaType: "text/html" },
  EventStream: {
    description: "Server-sent events, each with its id",
    type: "string",
    contentMediaType: "text/event-stream",
  },
  WatchEvents: {
    description:
      "Server-sent events (`text/event-stream`), the default format of a watch: `put` (`key`, `value`, `revision`, `content_type`, `expires`), `delete` and `expire` (`key`, `revision`), `progress`, and `problem` before the server ends the stream. The id of an event is a token that resumes the watch after it. A `progress` is the first event, and an idle watch has one every 4 s, so reconnect after about 12 s without data. With `order=commit`, changes come in `transaction` events (`time`, `id`, `changes`), each with a `type` that may also be `touch`, and `progress` has the `time` up to which all transactions were delivered. While shards are unavailable, `progress` has `behind`: for each its `shard`, and in a range keyspace the `start` and `end` of its watched keys, unless they are unbounded",
    type: "string",
    contentMediaType: "text/event-stream",
  },
  WatchLines: {
    description:
      "With `Accept: application/x-ndjson`: the same events as one JSON object per line, with the event name in `type` and the id in `token`",
    type: "string",
    contentMediaType: "application/x-ndjson",
  },
  Problem: {
    description: "An error (RFC 9457); /docs/errors explains each code",
    type: "object",
    required: ["type", "title", "status", "code", "detail", "retryable", "request_id"],
    properties: {
      type: { description: "/docs/errors#CODE", type: "string" },
      title: { type: "string" },
      status: { type: "integer" },
      code: { description: "The stable identifier of the error", type: "string" },
      detail: { type: "string" },
      retryable: { type: "boolean" },
      retry_after_ms: { type: "integer" },
      request_id: { type: "string" },
      outcome: {
        description:
          "Set for every failed write. `not_applied` guarantees that the write was not applied and never will be",
        type: "string",
        enum: ["not_applied", "unknown"],
      },
      attempt_outcome: {
        description:
          "Set if `outcome` is `unknown` only because an earlier attempt with the same Idempotency-Key or sequence number may have been applied",
        type: "string",
        enum: ["not_applied"],
      },
      revision: {
        description: "For precondition_failed: the key's current revision, or 0 if it does not exist",
        type: "integer",
      },
      rejected_by: {
        description:
          "For too_busy: the mechanism that rejected the request, such as `sharing` or `large_reads`. A later release may add names",
        type: "string",
      },
      committed: {
        description: "`true` if a request with this idempotency key has certainly committed",
        type: "boolean",
      },
      unavailable_shard: {
        description: "The shard that the request has waited for in vain, because it has no leader",
        type: "integer",
      },
      deleted_at_least: {
        description:
          "For a range delete: the keys whose deletion this request has confirmed before it failed",
        type: "integer",
      },
      earliest: {
        description: "For compacted, of a read at a time: the earliest commit time that can be read",
        type: "integer",
      },
      blockers: {
        description: "For blocked: what prevents the operation",
        type: "array",
        items: { $ref: "#/components/schemas/Blocker" },
      },
      missing_founders: {
        description:
          "For unavailable, from a node that waits to found a cluster: how many more nodes it needs",
        type: "integer",
      },
      token_awaits_rebuild: {
        description:
          "For unavailable, from a closed cluster: it does not know the request's stored token yet",
        type: "boolean",
      },
      reasons: {
        description: "For /readyz: why the node is not ready",
        type: "array",
        items: { type: "string" },
      },
    },
    examples: [
      {
        type: "/docs/errors#not_found",
        title: "The resource was not found",
        status: 404,
        code: "not_found",
        detail: "the key does not exist",
        retryable: false,
        request_id: "5f1c09ab-1",
      },
    ],
  },
} as const;
