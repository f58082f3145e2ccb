import { compareBytes } from "../codec/bytes.ts";
import { FieldReader, ProtocolError } from "../codec/msgpack.ts";
import { type Codec, codecOf, type Field, scalar, type TypeOf } from "../codec/schema.ts";
import { readTimeMicros } from "../log/provenance.ts";
import { type PlacementTypes, placementTypes } from "../placement/common.ts";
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

const records = {
  /**
   * The revision up to which all changes of a range have been delivered. `of` is the shard whose history they
   * came from; if the request goes to a different shard, that shard has since split off from it. Without
   * `of`, the position holds for every shard.
   */
  Position: { revision: "uint", of: "positive | undefined" },
  ChangesRequest: {
    shard: "positive",
    /** The epoch version that the router knows. A shard with a different one returns its descriptor. */
    version: "uint",
    keyspace: "positive",
    /** Encoded keys. An empty `end` is unbounded. */
    start: "bytes",
    end: "bytes",
    /**
     * If absent, the watch starts after every write that was acknowledged before this request. The response
     * is then immediate, and has that position and no changes.
     */
    after: "Position | undefined",
    /** The last revision to return. Used to read a parent's history up to the split of a child. */
    until: "uint | undefined",
    /** Whether puts include their values. */
    values: "boolean",
    /**
     * An idle shard's revision does not advance, so neither does `upTo`. This flag makes the leader first
     * advance it to the current time with a no-op entry (R27). Only the leader serves such a request, and it
     * does not wait for changes.
     */
    floor: "boolean",
    /** How long the request may wait for a change. */
    waitMs: "uint",
    /** Size limit of the response. The first change is returned even if it is larger. */
    maxBytes: "positive",
    /** The shard whose change log is read: `shard` itself, or one that was merged into it. */
    log: "positive",
    /**
     * Set by an ordered feed (R79), to the resolved time that it knows. The response then has touches,
     * commits and the resolved time, and is sent as soon as that time is higher.
     */
    resolvedMicros: "trailing uint | undefined",
    /**
     * Like `floor`, but only if the shard's clock is below this time, which the clock then reaches. The
     * router must have seen that time on some shard's clock (R25).
     */
    floorMicros: "trailing Time | undefined",
    /** The shard may omit the changes of keys that do not match. */
    filter: "trailing PrefixFilter | undefined",
  },
  ChangesResult: {
    tag: "kind",
    variants: {
      changes: {
        /** In revision order. */
        changes: "Change[]",
        /** With this response, every change of the range up to this revision has been delivered. */
        upTo: "uint",
        /** True if further changes are already available. */
        more: "boolean",
        /** The current descriptor, if it differs from the router's. */
        shard: "ShardDescriptor?",
        /** For an ordered feed: every change of the range after `upTo` has a later commit time. */
        resolvedMicros: "trailing Time?",
      },
      /**
       * The requested changes are in the history of `group`, from which this shard split off after revision
       * `at`. Request them there with the same position and range and `until: at`, then resume here. If
       * `group` has no route any more, it was merged, and another shard has its log.
       */
      before: { group: "positive", at: "uint" },
      /**
       * Up to revision `at`, the keys from `start` to `end` belonged to `group`, which was then merged into
       * the requested log's shard. Request their changes from that log with `until: at`, and the other keys
       * separately.
       */
      merged: { group: "positive", at: "uint", start: "bytes", end: "bytes" },
      /** The shard does not have the requested log, as of its current epoch `version`. */
      no_log: { version: "uint" },
      /**
       * After the position, this shard does not own the whole range, so it returns no changes. Request each
       * part from its owner with the same position. `current` lists the owners that this node knows, this
       * shard first.
       */
      epoch_mismatch: { current: "ShardDescriptor[]" },
      /** The history no longer reaches back to the position. */
      compacted: { since: "uint" },
      /** Retry on another replica. */
      not_now: { detail: "string", leader: "positive | undefined" },
      no_replica: {},
    },
  },
} as const;

type Schema = PlacementTypes &
  typeof records & {
    readonly Time: Field<number>;
    readonly PrefixFilter: Field<PrefixFilter>;
    readonly Change: Field<Change>;
  };
const schema: Schema = {
  ...placementTypes,
  ...records,
  Time: scalar(readTimeMicros),
  PrefixFilter: { write: prefixFilterFields, read: (r) => readPrefixFilter(r.any()) },
  Change: { write: changeFields, read: (r) => readChange(r.any()) },
};

export type Position = TypeOf<Schema, "Position">;
export type ChangesRequest = TypeOf<Schema, "ChangesRequest">;
export type ChangesResult = TypeOf<Schema, "ChangesResult">;

export const changesRequestCodec: Codec<ChangesRequest> = codecOf(schema, "ChangesRequest");

const resultCodec = codecOf(schema, "ChangesResult");
export const encodeChangesResult: Codec<ChangesResult>["encode"] = resultCodec.encode;

/** @throws ProtocolError; the keys and values of changes are views */
export function decodeChangesResult(bytes: Uint8Array): ChangesResult {
  const result = resultCodec.decode(bytes);
  const changes = result.kind === "changes" ? result.changes : [];
  if (changes.some(({ revision }, i) => revision < (changes[i - 1]?.revision ?? 0)))
    throw new ProtocolError("changes: not in revision order");
  if (result.kind === "merged" && result.end.length > 0 && compareBytes(result.start, result.end) > 0)
    throw new ProtocolError("changes: inverted range");
  return result;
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
