import type { ByteWriter } from "../codec/byte-writer.ts";
import { compareBytes } from "../codec/bytes.ts";
import { codecOf, type Field, type TypeOf } from "../codec/schema.ts";
import { decodeValueRow, type StoredValue } from "../keys/value-row.ts";
import { type Provenance, provenanceFields, readProvenance } from "../log/provenance.ts";
import { type PastTime, pastFields, type ReadRejection, readPast, type ShardReadParams } from "./kv.ts";
import { servedCodecOf } from "./served.ts";

/** The RPC method that lists the versions of a range of keys, one slice per request. */
export const versionsMethod = 4;

/** `touch` gives a value another TTL, and keeps its revision. */
export const versionKinds = ["put", "delete", "expire", "touch"] as const;
export type VersionKind = (typeof versionKinds)[number];

const records = {
  VersionsRequest: {
    shard: "positive",
    version: "uint",
    keyspace: "positive",
    timeoutMs: "uint",
    /** Lists the versions up to and including this time, all of which exist by then (R76). */
    past: "PastTime | undefined",
    /** The shard must own its key. */
    from: "SliceStart",
    /** Encoded; empty if unbounded. */
    end: "bytes",
    /** In a hash keyspace, and only there: the bounds of the user keys. */
    keys: "KeyBounds | undefined",
    /** Omits the versions at the time `past` whose user key is not above this one. */
    afterKey: "bytes | undefined",
    /** `key`: by encoded key, each key's oldest version first. `time`: newest first, then by user key. */
    order: ["key", "time"],
    /** Inclusive. */
    sinceMicros: "uint | undefined",
    by: "string | undefined",
    action: "string | undefined",
    kinds: "VersionKind[] | undefined",
    /** The value rows to return with each version. */
    rows: ["none", "after", "both"],
    limit: "positive",
  },
  /** Where a slice starts: at an encoded key or, with `micros`, at that time within the key's versions. */
  SliceStart: { key: "bytes", micros: "uint | undefined" },
  KeyBounds: { start: "bytes", end: "bytes" },
  VersionsResponse: { clockMicros: "uint", slice: "...Slice" },
  Slice: {
    versions: "Version[]",
    /** Where the next slice starts, possibly in the next shard; absent after the last. */
    rest: "SliceStart | undefined",
    /** In the order `time`: the slice has further versions, which follow the last one and did not fit. */
    isTruncated: "boolean",
    /** The start of the shard's window. It lists every version after this time, and none before (R77). */
    earliestMicros: "uint",
    /** The shard's versions are near their byte limit, so that further writes may shorten the window. */
    isNearLimit: "boolean",
  },
  Version: {
    key: "bytes",
    /** The commit time. */
    micros: "uint",
    kind: "VersionKind",
    revision: "uint",
    provenance: "Provenance",
    previous: "bytes | undefined",
    after: "bytes | undefined",
  },
} as const;

type Schema = typeof records & {
  readonly VersionKind: typeof versionKinds;
  readonly PastTime: Field<PastTime>;
  readonly Provenance: Field<Provenance>;
};

const schema: Schema = {
  ...records,
  VersionKind: versionKinds,
  PastTime: { write: pastFields, read: readPast },
  Provenance: { write: provenanceFields, read: (r) => readProvenance(r.any()) },
};

export type SliceStart = TypeOf<Schema, "SliceStart">;
export type VersionsRequest = TypeOf<Schema, "VersionsRequest"> & ShardReadParams;

/** Which versions to list, and how. Each filter that is set must match. */
export type VersionSelection = Pick<
  VersionsRequest,
  "order" | "sinceMicros" | "by" | "action" | "kinds" | "rows" | "limit"
>;

type Version = TypeOf<Schema, "Version">;

/** A change of one key. `Row` is a value row, stored or decoded. */
export interface ListedVersion<Row = StoredValue>
  extends Pick<Version, "key" | "micros" | "kind" | "revision">,
    Provenance {
  /** The rows before and after the change; undefined if the key was absent, or the row is not requested. */
  readonly previous: Row | undefined;
  readonly after: Row | undefined;
}

/** The selected versions among those that one request has passed. Their keys are encoded. */
export interface VersionsSlice<Row = StoredValue> extends Omit<TypeOf<Schema, "Slice">, "versions"> {
  readonly kind: "versions";
  readonly versions: readonly ListedVersion<Row>[];
}

export interface VersionsResponse<Result = VersionsSlice | ReadRejection> {
  readonly clockMicros: number;
  readonly result: Result;
}

/** The order `time`, which is total because a key has one version per commit time. */
export function compareNewestFirst(
  a: Pick<ListedVersion, "key" | "micros">,
  b: Pick<ListedVersion, "key" | "micros">,
): number {
  return b.micros - a.micros || compareBytes(a.key, b.key);
}

const requestCodec = codecOf(schema, "VersionsRequest");
const responseCodec = servedCodecOf(codecOf(schema, "VersionsResponse"));

export function encodeVersionsRequest(request: VersionsRequest): Uint8Array {
  return requestCodec.encode({ ...request, timeoutMs: Math.ceil(request.timeoutMs) });
}

/** @throws ProtocolError */
export function decodeVersionsRequest(bytes: Uint8Array): VersionsRequest {
  return { ...requestCodec.decode(bytes), consistency: "linearizable", minRevision: 0 };
}

export function appendVersionsSlice(
  to: ByteWriter,
  { clockMicros, result }: VersionsResponse<VersionsSlice<Uint8Array>>,
): void {
  const versions = result.versions.map((version) => ({ ...version, provenance: version }));
  responseCodec.append(to, { clockMicros, slice: { ...result, versions } });
}

/**
 * Copies keys and rows, so that a caller that keeps a few versions of many slices retains only those.
 * @throws ProtocolError
 */
export function readVersionsResponse(message: Uint8Array, start: number, end: number): VersionsResponse {
  const response = responseCodec.read(message, start, end);
  if ("result" in response) return response;
  const { clockMicros, slice } = response;
  return {
    clockMicros,
    result: { ...slice, kind: "versions", versions: slice.versions.map(listedVersionOf) },
  };
}

function listedVersionOf({
  key,
  micros,
  kind,
  revision,
  provenance,
  previous,
  after,
}: Version): ListedVersion {
  return {
    key,
    micros,
    kind,
    revision,
    ...provenance,
    previous: previous && decodeValueRow(previous),
    after: after && decodeValueRow(after),
  };
}
