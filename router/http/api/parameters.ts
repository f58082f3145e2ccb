/** What a parameter in the query may be; `Query` reads it by this, and the OpenAPI document describes it. */
export type QueryKind = {
  readonly description: string;
  /** Of one that is needed, where it does not repeat. */
  readonly example?: string;
} & (
  | { readonly kind: "bytes" | "text" | "truth" }
  | { readonly kind: "choice"; readonly choices: readonly string[] }
  | { readonly kind: "whole"; readonly min: number; readonly max: number }
  | { readonly kind: "duration"; readonly minMs: number; readonly maxMs: number }
);

export const queryKinds = {
  all: { kind: "truth", description: "Said with an empty `prefix`: every key there is" },
  consistency: {
    kind: "choice",
    choices: ["linearizable", "leader", "stale"],
    description: "linearizable unless something else is asked for",
  },
  cursor: { kind: "text", description: "Of the page before" },
  dry_run: { kind: "truth", description: "Plan only: nothing is changed" },
  encoding: {
    kind: "choice",
    choices: ["base64"],
    description: "All keys and values in base64; else only those that are no text",
  },
  end: { kind: "bytes", description: "Up to this key, but without it; open unless said" },
  force: { kind: "truth", description: "Also where it is down: its voters count as missing" },
  from: { kind: "text", description: "The id of an event: go on behind it. Last-Event-ID wins over it" },
  increment: {
    kind: "whole",
    min: -9_007_199_254_740_991,
    max: 9_007_199_254_740_991,
    description: "What is added to the value, a whole number in decimal text; absent counts as 0",
  },
  initial: { kind: "truth", description: "First the keys as they are; then a `progress` says `ready`" },
  keep_ttl: { kind: "truth", description: "Keep the expiry time that the key has; not together with `ttl`" },
  key: {
    kind: "bytes",
    description: "1 to 4,096 bytes; also for those that URL libraries would rewrite in a path",
    example: "greeting",
  },
  keyspace: { kind: "text", description: "`default` unless said" },
  keys_only: { kind: "truth", description: "Without values" },
  limit: { kind: "whole", min: 1, max: 10_000, description: "Items a page" },
  max_staleness: {
    kind: "duration",
    minMs: 0,
    maxMs: 86_400_000,
    description: "Such as 500ms; implies stale. Linearizable where no replica is that fresh",
  },
  min_revision: {
    kind: "whole",
    min: 0,
    max: 9_007_199_254_740_991,
    description: "Implies stale, of a replica that has reached this revision",
  },
  node: { kind: "text", description: "Those with a replica there" },
  part: { kind: "text", description: "The `end` of the part before; the first one unless said" },
  prefix: { kind: "bytes", description: "Keys that begin with it" },
  reverse: { kind: "truth", description: "The last key first" },
  shard: { kind: "whole", min: 1, max: 9_007_199_254_740_991, description: "That one only" },
  since: {
    kind: "whole",
    min: 0,
    max: 9_007_199_254_740_991,
    description: "Those after the event of this id. Last-Event-ID wins over it",
  },
  start: { kind: "bytes", description: "From this key on; from the first one unless said" },
  state: { kind: "text", description: "Those in this state" },
  timeout: {
    kind: "duration",
    minMs: 1,
    maxMs: 60_000,
    description: "How long to try: 5s unless said",
  },
  touch: { kind: "truth", description: "Gives the key a new TTL; its value and revision stay" },
  ttl: {
    kind: "duration",
    minMs: 1,
    maxMs: 315_360_000_000,
    description:
      "Such as 30s: how long the key is kept from now on; with `increment` only where that makes the key",
  },
  values: { kind: "choice", choices: ["true", "false"], description: "false: no event has a value" },
  wait: { kind: "truth", description: "Answer when the operation is over, until timeout" },
} as const;

/** How often one may be given that may be repeated. */
export const repeatsMax = 16;

export type QueryName = keyof typeof queryKinds;

type ValueOf<Kind> = Kind extends { readonly choices: readonly (infer Choice)[] }
  ? Choice
  : Kind extends { readonly kind: "whole" | "duration" }
    ? number
    : Kind extends { readonly kind: "truth" }
      ? boolean
      : Kind extends { readonly kind: "bytes" }
        ? Buffer
        : string;

/** Durations are in ms. */
export type QueryValue<Name extends QueryName> = ValueOf<(typeof queryKinds)[Name]>;

/** What stands in the place of `{…}`. */
export const pathKinds = {
  id: { type: "integer", description: "A number", example: 7 },
  key: {
    type: "string",
    description:
      "1 to 4,096 bytes, percent-encoded; slashes may stand as they are: it is all the rest of the path",
    example: "greeting",
  },
  keyspace: { type: "string", description: "Its name", example: "users" },
  name: { type: "string", description: "Its name", example: "n1" },
} as const;

/** What a request's headers may ask for. */
export const requestHeaders = {
  "Idempotency-Key": "A repeat under it gets the first answer and changes nothing",
  "If-Match": "`*`, or quoted revisions, one of which must be the present one",
  "If-None-Match": "`*` (writes: must be absent), or quoted revisions to refuse",
  "Kvorum-Trace": "1: the answer has Server-Timing",
  "Last-Event-ID": "Go on behind this event",
  "X-Request-Id": "Named in the answer and in logs",
} as const;

export type RequestHeader = keyof typeof requestHeaders;

export const answerHeaders = {
  ETag: "The revision in quotes",
  "Idempotent-Replay": "true: the first answer, of an earlier request",
  "Kvorum-Code": "The error's code, for HEAD",
  "Kvorum-Expires": "When it has a TTL",
  "Kvorum-Request-Id": "The caller's X-Request-Id if it sent one",
  "Kvorum-Served-By": "The nodes that served the request; the list is truncated to 512 bytes",
  "Kvorum-Shard": "The shards that served the request; the list is truncated to 512 bytes",
  "Kvorum-Shard-Count": "The number of shards that served the request, if Kvorum-Shard is truncated",
  "Kvorum-Staleness-Ms": "On stale reads: an upper bound",
  Location: "Of the operation",
  "Retry-After": "In seconds",
  "Server-Timing": "The server's time for the request, if it has Kvorum-Trace: 1",
} as const;

export type AnswerHeader = keyof typeof answerHeaders;
