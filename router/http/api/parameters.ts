import { progressEveryMs } from "#proto";

/** The type of a query parameter. `Query` parses by it, and the OpenAPI document describes it. */
export type QueryKind = {
  readonly description: string;
  /** The parameter is required, except where it may be repeated. */
  readonly example?: string;
} & (
  | { readonly kind: "bytes" | "text" | "boolean" | "time" }
  | { readonly kind: "choice"; readonly choices: readonly string[] }
  | { readonly kind: "integer"; readonly min: number; readonly max: number }
  | { readonly kind: "duration"; readonly minMs: number; readonly maxMs: number }
);

export const delimiterBytesMax = 256;

/** A parameter that has several meanings has an entry `NAME.MEANING` for each further one. */
export const queryKinds = {
  action: { kind: "text", description: "Selects the changes of this range delete, undo or restore" },
  after: {
    kind: "integer",
    min: 0,
    max: 9_007_199_254_740_991,
    description: "Returns only the samples after this time, in ms since 1970",
  },
  "after.time": {
    kind: "time",
    description:
      "With `order=commit`: starts after this time, RFC 3339 with a zone or a commit time in µs since 1970. A token takes precedence",
  },
  all: { kind: "boolean", description: "Confirms that a request with an empty `prefix` deletes every key" },
  at: {
    kind: "time",
    description:
      "Reads the state at this time: RFC 3339 with a zone, or a commit time in µs since 1970. Needs key history. Cannot be combined with `snapshot` or a consistency parameter",
  },
  by: { kind: "text", description: "Selects the changes of this author" },
  "by.audit": { kind: "text", description: "Selects the records of the token with this name" },
  consistency: {
    kind: "choice",
    choices: ["linearizable", "leader", "stale"],
    description: "The consistency level of reads. Default: `linearizable`",
  },
  cursor: { kind: "text", description: "The `cursor` of the previous page" },
  delimiter: {
    kind: "bytes",
    description:
      "Lists one level: the keys that contain these 1 to 256 bytes after `prefix` are replaced by their common prefix, which counts as one item. `start` and `end` can then be combined with `prefix`",
  },
  dry_run: { kind: "boolean", description: "Returns the plan without changing anything" },
  encoding: {
    kind: "choice",
    choices: ["base64"],
    description:
      "Returns all keys and values in base64. By default only those that are not valid UTF-8 are encoded",
  },
  end: {
    kind: "bytes",
    description:
      "The end of the range, exclusive. Default: unbounded. A delete rejects an empty one without `all`",
  },
  force: {
    kind: "boolean",
    description: "Also removes a node that is down. Its voters then count as missing",
  },
  from: {
    kind: "text",
    description: "Resumes after the event with this id. The Last-Event-ID header takes precedence",
  },
  groups: {
    kind: "text",
    description:
      "Divides a batch of valid puts and deletes of different keys, without leases, into consecutive groups of these sizes, such as `250.250.17`. A group has up to 250 operations of one kind, and 1 MiB. If its keys are in one shard, it is one command with one idempotency record, and one locked key delays it all. A batch whose operations all write one key can also be one group. A retry must have the same groups",
  },
  increment: {
    kind: "integer",
    min: -9_007_199_254_740_991,
    max: 9_007_199_254_740_991,
    description: "The amount to add. The value must be a decimal integer; an absent key counts as 0",
  },
  initial: {
    kind: "boolean",
    description: "Sends the current keys first, followed by a `progress` event with `ready`",
  },
  keep_ttl: {
    kind: "boolean",
    description: "Keeps the key's current expiry time or lease. Cannot be combined with `ttl`",
  },
  key: {
    kind: "bytes",
    description:
      "A key of 1 to 4,096 bytes. Use this parameter for keys that URL libraries would normalise in a path",
    example: "greeting",
  },
  "key.history": { kind: "bytes", description: "Selects the changes of this key" },
  keyspace: { kind: "text", description: "The keyspace. A key is looked up in `default` if this is omitted" },
  keys_only: { kind: "boolean", description: "Omits the values" },
  last: {
    kind: "integer",
    min: 1,
    max: 10_000,
    description: "Starts with at most this many events, the latest ones",
  },
  lease: {
    kind: "text",
    description:
      "Attaches the key to this lease, whose end deletes it. Cannot be combined with `ttl` or `keep_ttl`",
  },
  limit: { kind: "integer", min: 1, max: 10_000, description: "The maximum number of items per page" },
  "limit.top": { kind: "integer", min: 1, max: 100, description: "The length of each list. Default: 10" },
  max_staleness: {
    kind: "duration",
    minMs: 0,
    maxMs: 86_400_000,
    description:
      "The staleness to tolerate, such as 500ms. Implies `stale`; falls back to a linearizable read if no replica is fresh enough",
  },
  min_revision: {
    kind: "integer",
    min: 0,
    max: 9_007_199_254_740_991,
    description: "Reads from a replica that has reached this revision. Implies `stale`",
  },
  node: { kind: "text", description: "Lists only shards with a replica on this node" },
  "node.activity": {
    kind: "text",
    description: "Selects one node or router, and adds its resources",
  },
  "order.history": {
    kind: "choice",
    choices: ["time", "key"],
    description:
      "`time`, the default: newest first. `key`: key by key, oldest first, which is faster for many changes; the keys of a hash keyspace are not sorted",
  },
  "order.commit": {
    kind: "choice",
    choices: ["commit"],
    description: "Delivers whole transactions, in the order of their commit times",
  },
  part: { kind: "text", description: "The `end` of the previous part. Default: the first part" },
  prefix: { kind: "bytes", description: "Selects the keys with this prefix" },
  pace: {
    kind: "duration",
    minMs: 100,
    maxMs: progressEveryMs as number,
    description:
      "With `order=commit`: idle shards are advanced only at this interval. Transactions arrive up to that much later, and cost far less in a keyspace of many shards",
  },
  progress: {
    kind: "duration",
    minMs: 10,
    maxMs: 60_000,
    description: "With `order=commit`: the longest interval between `progress` events, if it is below 4s",
  },
  purge: {
    kind: "boolean",
    description:
      "Also erases the old versions of the keys from key history, open snapshots and the changes that watches read, so that no undo can restore them. Needs the admin level",
  },
  reservation: {
    kind: "text",
    description: "The id of a granted reservation, which is released when the transaction has ended",
  },
  reverse: { kind: "boolean", description: "Returns keys in descending order" },
  routine: {
    kind: "boolean",
    description: "`false` omits the routine events",
  },
  session: {
    kind: "boolean",
    description:
      "With `true`, the write is rejected if it lacks the Kvorum-Session header, as when a proxy drops it",
  },
  shard: {
    kind: "integer",
    min: 1,
    max: 9_007_199_254_740_991,
    description: "Restricts the request to this shard",
  },
  since: {
    kind: "integer",
    min: 0,
    max: 9_007_199_254_740_991,
    description: "Returns the events after the one with this id. The Last-Event-ID header takes precedence",
  },
  "since.audit": {
    kind: "time",
    description: "Selects the records from this time on: RFC 3339 with a zone, or µs since 1970",
  },
  "since.time": {
    kind: "time",
    description:
      "Selects the changes from this time on: RFC 3339 with a zone, or a commit time in µs since 1970",
  },
  snapshot: {
    kind: "text",
    description: "Reads the state at this snapshot. Cannot be combined with a consistency parameter",
  },
  start: { kind: "bytes", description: "The start of the range, inclusive. Default: the first key" },
  state: { kind: "text", description: "Lists only items in this state" },
  timeout: {
    kind: "duration",
    minMs: 1,
    maxMs: 60_000,
    description: "The request's time limit, including retries. Default: 5s",
  },
  touch: { kind: "boolean", description: "Sets a new TTL without changing the value or the revision" },
  ttl: {
    kind: "duration",
    minMs: 1,
    maxMs: 315_360_000_000,
    description: "The time to live, such as 30s. With `increment` it applies only if the key is created",
  },
  type: {
    kind: "choice",
    choices: ["put", "delete", "expire"],
    description: "Selects the changes of this type",
  },
  "type.audit": {
    kind: "choice",
    choices: ["admin", "data", "denied", "auth"],
    description: "Selects the records of this type",
  },
  until: {
    kind: "time",
    description:
      "Selects the changes up to and including this time: RFC 3339 with a zone, or a commit time in µs since 1970",
  },
  "until.audit": {
    kind: "time",
    description: "Selects the records up to and including this time: RFC 3339 with a zone, or µs since 1970",
  },
  values: {
    kind: "choice",
    choices: ["true", "false"],
    description: "`false` omits the values from events or changes",
  },
  wait: { kind: "boolean", description: "Waits for the operation to finish, at most until the timeout" },
} as const;

/** The maximum number of occurrences of a repeatable parameter. */
export const repeatsMax = 16;

export type QueryName = keyof typeof queryKinds;

/** The name under which a parameter appears in a query. */
export function sentName(name: string): string {
  const dot = name.indexOf(".");
  return dot < 0 ? name : name.slice(0, dot);
}

type ValueOf<Kind> = Kind extends { readonly choices: readonly (infer Choice)[] }
  ? Choice
  : Kind extends { readonly kind: "integer" | "duration" | "time" }
    ? number
    : Kind extends { readonly kind: "boolean" }
      ? boolean
      : Kind extends { readonly kind: "bytes" }
        ? Buffer
        : string;

/** Durations are in ms, and times in µs since 1970. */
export type QueryValue<Name extends QueryName> = ValueOf<(typeof queryKinds)[Name]>;

/** Path parameters. */
export const pathKinds = {
  file: { type: "string", description: "A name that the page at `/` refers to", example: "index.js" },
  id: { type: "integer", description: "The numeric id", example: 7 },
  key: {
    type: "string",
    description:
      "A key of 1 to 4,096 bytes, percent-encoded. It is the rest of the path, so slashes need no escaping",
    example: "greeting",
  },
  keyspace: { type: "string", description: "The name of the keyspace", example: "users" },
  lease: {
    type: "string",
    description: "The id of the lease",
    example: "3f6c1b9e-7a42-d0c5-91e8-5b2a6f04c7d3",
  },
  name: { type: "string", description: "The name of the node or keyspace", example: "n1" },
  snapshot: {
    type: "string",
    description: "The id of the snapshot",
    example: "lgHEEAABAgMEBQYHCAkKCwwNDg_N6mCRAcQAxAA",
  },
} as const;

/** Request headers, with their descriptions. */
export const requestHeaders = {
  "Idempotency-Key":
    "Makes the request safe to retry: a repeat with the same key returns the first response and changes nothing",
  "If-Match": "`*`, or quoted revisions, one of which must be the key's current revision",
  "If-None-Match":
    "`*` (the key must not exist), or quoted revisions, none of which may be the key's current revision",
  "Kvorum-Action":
    "Labels the changes in key history, so that one undo can select them: 1 to 64 visible ASCII characters",
  "Kvorum-Attempt":
    "For client libraries: a new UUIDv7 for each call. The Idempotency-Key then has the scope of a transaction's, and a write that fails leaves it unused",
  "Kvorum-Bulk":
    "`1` lets the writes of one shard share a command: faster, but one locked key delays them all. Only for puts and deletes of different keys, without leases or an Idempotency-Key",
  "Kvorum-Cluster": "On any request: the id of the cluster that may serve it, also after a recovery",
  "Kvorum-Commit-Of":
    "For client libraries, with an Idempotency-Key for each attempt: the idempotency key of a read-modify-write that this transaction attempts to commit. At most one attempt commits, and one that fails leaves this key unused",
  "Kvorum-Copy": "`1` accepts invalid JSON under a JSON type, for copies",
  "Kvorum-Idempotency-Scope":
    "The percent-encoded prefix of a view, or any other text. Transactions with one Idempotency-Key and different scopes are independent, as are writes to different keys with Kvorum-Attempt",
  "Kvorum-Heartbeat":
    "`1` lets an NDJSON stream send empty lines while it passes keys that it omits, such as expired ones. They are not part of a checksum",
  "Kvorum-Masked-Token":
    "Replaces Authorization at the process that issued this Kvorum-Pad, whose PAD is XORed with the token",
  "Kvorum-Pad": "Requests a one-time pad of 0 to 4096 bytes",
  "Kvorum-Parts":
    "`1` says that the caller continues what one request cannot finish: it merges the `parts` of a listing by time, and follows the `cursor` of a key's purge",
  "Kvorum-Results":
    "`none` leaves `results` empty, so that a transaction over several shards responds one consensus round sooner. Retries must send it too",
  "Kvorum-Routed":
    "For client libraries: `1` says that the request came here by `/v1/routes`, and would follow its shard to another node",
  "Kvorum-Session":
    "For client libraries, in place of Idempotency-Key: `ID.SEQUENCE.LOWEST.START[.all]` identifies the write within a client session",
  "Kvorum-Trace": "`1` adds a Server-Timing header to the response",
  "Last-Event-ID": "Resumes the stream after this event",
  traceparent: "The W3C trace context that the log of slow requests shows for this request",
  "X-Request-Id": "An id to use for this request in the response and in logs",
} as const;

export type RequestHeader = keyof typeof requestHeaders;

export const responseHeaders = {
  ETag: "The key's revision, in quotes",
  "Idempotent-Replay":
    "`true` if this is the stored response of an earlier request with the same Idempotency-Key",
  "Kvorum-Cluster": "The id of the cluster, for `/readyz` or if the request named this cluster",
  "Kvorum-Code": "The error code. Useful for HEAD, whose response has no body",
  "Kvorum-Expires": "The key's expiry time, if it has a TTL",
  "Kvorum-Lease": "The id of the lease that the key is attached to, if any",
  "Kvorum-Pad": "The requested pad: `PROCESS.SERIAL.PAD`, with PAD in hex",
  "Kvorum-Request-Id": "The request's X-Request-Id, or an id generated by the server",
  "Kvorum-Saturated":
    "`true` if the request had Kvorum-Routed and the node has no CPU time left. Reads should then also go to the shard's other voters",
  "Kvorum-Served-By": "The nodes that served the request; the list is truncated to 512 bytes",
  "Kvorum-Multiplex": "`true` on a page of a scan: the node also accepts scans in `/v1/multiplex`",
  "Kvorum-Shard": "The shards that served the request; the list is truncated to 512 bytes",
  "Kvorum-Shard-Count": "The number of shards that served the request, if Kvorum-Shard is truncated",
  "Kvorum-Staleness-Ms": "An upper bound on the staleness of a stale read, in milliseconds",
  Location: "The URL of the operation, or of what was created",
  "Retry-After": "How long to wait before a retry, in seconds",
  "Server-Timing": "The server's time for the request, if it has Kvorum-Trace: 1",
} as const;

export type ResponseHeader = keyof typeof responseHeaders;
