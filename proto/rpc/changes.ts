import { compareBytes } from "../codec/bytes.ts";
import { decode, encode, FieldReader, ProtocolError } from "../codec/msgpack.ts";
import type { GroupId, NodeId } from "../ids.ts";
import { descriptorFields, readDescriptor, type ShardDescriptor } from "../keys/shards.ts";
import { readTimeMicros } from "../log/provenance.ts";
import { type PrefixFilter, prefixFilterFields, readPrefixFilter } from "./prefix-filter.ts";

/**
 * The RPC method for watches. A router long-polls a replica for the changes after a position. The request is
 * idempotent, so it can be retried on any replica.
 */
export const changesMethod = 20;

/**
 * The longest interval between the progress events of a watch, and therefore also the limit of its `pace`.
 * The API promises 5 s.
 */
export const progressEveryMs = 4_000;

/**
 * The revision up to which all changes of a range have been delivered. `of` is the shard whose history they
 * came from; if the request goes to a different shard, that shard has since split off from it. Without `of`,
 * the position holds for every shard.
 */
export interface Position {
  readonly revision: number;
  readonly of?: GroupId | undefined;
}

export interface ChangesRequest {
  readonly shard: GroupId;
  /** The epoch version that the router knows. A shard with a different one returns its descriptor. */
  readonly version: number;
  readonly keyspace: number;
  /** Encoded keys. An empty `end` is unbounded. */
  readonly start: Uint8Array;
  readonly end: Uint8Array;
  /**
   * If absent, the watch starts after every write that was acknowledged before this request. The response is
   * then immediate, and has that position and no changes.
   */
  readonly after?: Position | undefined;
  /** The last revision to return. Used to read a parent's history up to the split of a child. */
  readonly until?: number | undefined;
  /** Whether puts include their values. */
  readonly values: boolean;
  /**
   * An idle shard's revision does not advance, so neither does `upTo`. This flag makes the leader first
   * advance it to the current time with a no-op entry (R27). Only the leader serves such a request, and it
   * does not wait for changes.
   */
  readonly floor: boolean;
  /** How long the request may wait for a change. */
  readonly waitMs: number;
  /** Size limit of the response. The first change is returned even if it is larger. */
  readonly maxBytes: number;
  /**
   * The shard whose change log is read: `shard` itself, or one that was merged into it. A request without
   * it never gets `merged` or `no_log`.
   */
  readonly log?: GroupId | undefined;
  /**
   * Set by an ordered feed (R79), to the resolved time that it knows. The response then has touches, commits
   * and the resolved time, and is sent as soon as that time is higher.
   */
  readonly resolvedMicros?: number | undefined;
  /**
   * Like `floor`, but only if the shard's clock is below this time, which the clock then reaches. The router
   * must have seen that time on some shard's clock (R25).
   */
  readonly floorMicros?: number | undefined;
  /** The shard may omit the changes of keys that do not match. */
  readonly filter?: PrefixFilter | undefined;
}

/** The transaction of a change. Transactions are ordered by time, then by id (R79). */
export interface CommitId {
  readonly timeMicros: number;
  readonly id: string;
}

export interface Change {
  readonly kind: "put" | "delete" | "expire";
  /** The encoded key. */
  readonly key: Uint8Array;
  readonly revision: number;
  /** Set for a put if values were requested. */
  readonly value?: Uint8Array;
  /** Set for a put. */
  readonly contentType?: string;
  /** Set for a put with a TTL: wall-clock time in ms since 1970. */
  readonly expiresMs?: number;
  /** Set for a put that attaches the key to a lease, or keeps it attached. */
  readonly lease?: string;
  /** This and the following fields are set only for an ordered feed. */
  readonly commit?: CommitId;
  /** Makes a put a touch: the key keeps this revision, and `revision` is only a position in the log. */
  readonly keptRevision?: number;
  readonly outlivesLease?: true;
}

export type ChangesResult =
  | {
      readonly kind: "changes";
      /** In revision order. */
      readonly changes: readonly Change[];
      /** With this response, every change of the range up to this revision has been delivered. */
      readonly upTo: number;
      /** True if further changes are already available. */
      readonly more: boolean;
      /** The current descriptor, if it differs from the router's. */
      readonly shard?: ShardDescriptor;
      /** For an ordered feed: every change of the range after `upTo` has a later commit time. */
      readonly resolvedMicros?: number;
    }
  /**
   * The requested changes are in the history of `group`, from which this shard split off after revision `at`.
   * Request them there with the same position and range and `until: at`, then resume here. If `group` has no
   * route any more, it was merged, and another shard has its log.
   */
  | { readonly kind: "before"; readonly group: GroupId; readonly at: number }
  /**
   * Up to revision `at`, the keys from `start` to `end` belonged to `group`, which was then merged into the
   * requested log's shard. Request their changes from that log with `until: at`, and the other keys
   * separately.
   */
  | {
      readonly kind: "merged";
      readonly group: GroupId;
      readonly at: number;
      readonly start: Uint8Array;
      readonly end: Uint8Array;
    }
  /** The shard does not have the requested log, as of its current epoch `version`. */
  | { readonly kind: "no_log"; readonly version: number }
  /**
   * After the position, this shard does not own the whole range, so it returns no changes. Request each part
   * from its owner with the same position. `current` lists the owners that this node knows, this shard first.
   */
  | { readonly kind: "epoch_mismatch"; readonly current: readonly ShardDescriptor[] }
  /** The history no longer reaches back to the position. */
  | { readonly kind: "compacted"; readonly since: number }
  /** Retry on another replica. */
  | { readonly kind: "not_now"; readonly detail: string; readonly leader?: NodeId }
  | { readonly kind: "no_replica" };

export function encodeChangesRequest(r: ChangesRequest): Uint8Array {
  const trailing = [r.log, r.resolvedMicros, r.floorMicros, r.filter && prefixFilterFields(r.filter)];
  return encode([
    r.shard,
    r.version,
    r.keyspace,
    r.start,
    r.end,
    r.after === undefined ? null : [r.after.revision, r.after.of ?? null],
    r.until ?? null,
    r.values,
    r.floor,
    r.waitMs,
    r.maxBytes,
    ...trailing
      .slice(0, trailing.findLastIndex((field) => field !== undefined) + 1)
      .map((field) => field ?? null),
  ]);
}

/**
 * Copies the keys, because a waiting poll would otherwise retain the message.
 * @throws ProtocolError
 */
export function decodeChangesRequest(bytes: Uint8Array): ChangesRequest {
  const f = FieldReader.of(bytes, "changes request");
  return {
    shard: f.integer(1),
    version: f.integer(),
    keyspace: f.integer(1),
    start: f.bytes().slice(),
    end: f.bytes().slice(),
    after: f.optional((r) => readPosition(r.any())),
    until: f.optional((r) => r.integer()),
    values: f.boolean(),
    floor: f.boolean(),
    waitMs: f.integer(),
    maxBytes: f.integer(1),
    log: f.optional((r) => r.integer(1)),
    resolvedMicros: f.optional((r) => r.integer()),
    floorMicros: f.optional(readTimeMicros),
    filter: f.optional((r) => readPrefixFilter(r.any())),
  };
}

const changeTags = { put: 1, delete: 2, expire: 3 } as const;
const changeKinds = ["put", "delete", "expire"] as const;

function changeFields(change: Change): readonly unknown[] {
  const { kind, key, revision, value = null, contentType, expiresMs, lease, commit } = change;
  const fields = [changeTags[kind], key, revision, value];
  if (commit !== undefined) {
    const head = [contentType ?? null, expiresMs ?? null, lease ?? null];
    const { keptRevision = null, outlivesLease = false } = change;
    return [...fields, ...head, commit.timeMicros, commit.id, keptRevision, outlivesLease];
  }
  return contentType === undefined
    ? fields
    : [...fields, contentType, expiresMs ?? null, ...(lease === undefined ? [] : [lease])];
}

/** @throws ProtocolError; key and value are views */
function readChange(fields: unknown): Change {
  const f = new FieldReader(fields, "change");
  const kind = changeKinds[f.choice([1, 2, 3]) - 1] ?? "put";
  const change = { kind, key: f.bytes(), revision: f.integer() };
  const value = f.optional((r) => r.bytes());
  const contentType = f.optional((r) => r.text());
  const expiresMs = f.optional((r) => r.integer());
  const lease = f.optional((r) => r.text());
  return {
    ...change,
    ...(value === undefined ? {} : { value }),
    ...(contentType === undefined ? {} : { contentType }),
    ...(expiresMs === undefined ? {} : { expiresMs }),
    ...(lease === undefined ? {} : { lease }),
    ...f.optional(readCommitFields),
  };
}

function readCommitFields(f: FieldReader): Pick<Change, "commit" | "keptRevision" | "outlivesLease"> {
  const commit = { timeMicros: readTimeMicros(f), id: f.text() };
  const keptRevision = f.optional((r) => r.integer());
  return {
    commit,
    ...(keptRevision === undefined ? {} : { keptRevision }),
    ...(f.boolean() ? { outlivesLease: true } : {}),
  };
}

const results = [
  "changes",
  "before",
  "merged",
  "no_log",
  "epoch_mismatch",
  "compacted",
  "not_now",
  "no_replica",
] as const;

export function encodeChangesResult(result: ChangesResult): Uint8Array {
  switch (result.kind) {
    case "changes": {
      const { changes, upTo, more, shard, resolvedMicros } = result;
      return encode([
        result.kind,
        changes.map(changeFields),
        upTo,
        more,
        shard ? descriptorFields(shard) : null,
        ...(resolvedMicros === undefined ? [] : [resolvedMicros]),
      ]);
    }
    case "before":
      return encode([result.kind, result.group, result.at]);
    case "merged":
      return encode([result.kind, result.group, result.at, result.start, result.end]);
    case "no_log":
      return encode([result.kind, result.version]);
    case "epoch_mismatch":
      return encode([result.kind, result.current.map(descriptorFields)]);
    case "compacted":
      return encode([result.kind, result.since]);
    case "not_now":
      return encode([result.kind, result.detail, result.leader ?? null]);
    default:
      return encode([result.kind]);
  }
}

/** @throws ProtocolError; keys and values are views */
export function decodeChangesResult(bytes: Uint8Array): ChangesResult {
  const f = new FieldReader(decode(bytes), "changes");
  const kind = f.choice(results);
  switch (kind) {
    case "changes": {
      const changes = f.list(readChange);
      const upTo = f.integer();
      const more = f.boolean();
      if (changes.some(({ revision }, i) => revision < (changes[i - 1]?.revision ?? 0)))
        throw new ProtocolError("changes: not in revision order");
      const shard = f.optional((r) => readDescriptor(r.any()));
      const resolvedMicros = f.optional(readTimeMicros);
      const batch = {
        kind,
        changes,
        upTo,
        more,
        ...(resolvedMicros === undefined ? {} : { resolvedMicros }),
      };
      return shard === undefined ? batch : { ...batch, shard };
    }
    case "before":
      return { kind, group: f.integer(1), at: f.integer() };
    case "merged": {
      const group = f.integer(1);
      const at = f.integer();
      const start = f.bytes().slice();
      const end = f.bytes().slice();
      if (end.length > 0 && compareBytes(start, end) > 0) throw new ProtocolError("changes: inverted range");
      return { kind, group, at, start, end };
    }
    case "no_log":
      return { kind, version: f.integer() };
    case "epoch_mismatch":
      return { kind, current: f.list(readDescriptor) };
    case "compacted":
      return { kind, since: f.integer() };
    case "not_now": {
      const detail = f.text();
      const leader = f.optional((r) => r.integer(1));
      return leader === undefined ? { kind, detail } : { kind, detail, leader };
    }
    default:
      return { kind };
  }
}

function readPosition(fields: unknown): Position {
  const f = new FieldReader(fields, "position");
  const revision = f.integer();
  const of = f.optional((r) => r.integer(1));
  return of === undefined ? { revision } : { revision, of };
}
