/**
 * Keyed versions: `tag | keyspace | escaped key | f64 commit time` → a change of the key, and the user row
 * that it replaced. They are ordered by user key, so splits and merges rewrite none. Most versions of puts
 * are in the version log instead, with the same layout (`log-blocks.ts`). At a time T, a key has the previous
 * row of its first version after T, or else its live row.
 *
 * ```
 * u8 kind | u16 extent | f64 revision | u8 length, author | u8 length, action | [previous value row]
 * ```
 * The kind of a renewal has its highest bit set, and a digest replaces the body of its row (`renewals.ts`).
 * @module
 */
import {
  type Attribution,
  bodyOfRow,
  concatBytes,
  type Extent,
  metaTags,
  ProtocolError,
  readSafeInteger,
  type VersionKind,
  versionKinds,
} from "#proto";
import { invariant } from "#runtime";
import type { OverlayBatch } from "#storage";
import { savedRow } from "./past-rows.ts";

export type { VersionKind };

/** A change of one key. The value after it is the next version's previous row, or the live row. */
export interface Version extends Attribution {
  readonly kind: VersionKind;
  readonly extent: Extent;
  readonly revision: number;
  /** The value row that the change replaced; undefined if the key was absent. */
  readonly previous: Uint8Array | undefined;
  /** Set if `previous` lacks its body, which the change has kept. `ReplacedRows` finds it. */
  readonly bodyDigest?: Uint8Array | undefined;
}

export const bodyDigestBytes = 16;
const digestFlag = 0x80;
const revisionAt = 3;
const authorAt = 11;

export function versionRow(keyspace: number, key: Uint8Array, commitMicros: number): Uint8Array {
  return savedRow(metaTags.shardVersions, keyspace, key, commitMicros);
}

/**
 * Saves a change that is about to be written.
 * @returns the bytes stored
 */
export function saveVersion(
  batch: OverlayBatch,
  keyspace: number,
  key: Uint8Array,
  commitMicros: number,
  version: Version,
): number {
  const row = versionRow(keyspace, key, commitMicros);
  const value = encodeVersion(version);
  batch.put("meta", row, value);
  return row.length + value.length;
}

/** A purged version says only that the key has existed since this change. */
export function withoutPrevious(version: Version): Version {
  return { ...version, kind: "put", previous: undefined, bodyDigest: undefined };
}

/**
 * Saves another change of a key under the same commit time, from a later operation of a batch. The version
 * keeps the row from before the first change, and describes the last.
 * @param isKeptIfVoid - whether the version stays if the key is absent before and after
 * @returns false if there is no such version
 */
export function amendVersion(
  batch: OverlayBatch,
  row: Uint8Array,
  { kind, revision }: Pick<Version, "kind" | "revision">,
  isKeptIfVoid: () => boolean,
): boolean {
  const value = batch.get("meta", row);
  if (value === undefined) return false;
  const first = decodeVersion(value);
  if (kind === "touch") return true;
  if (kind !== "put" && first.previous === undefined && !isKeptIfVoid()) batch.delete("meta", row);
  else batch.put("meta", row, encodeVersion({ ...first, kind, revision }));
  return true;
}

/**
 * Gives the version of a renewal its body back, before another change under the same commit time replaces it.
 * @param live - the key's value row
 * @returns the bytes added
 */
export function restoreBody(batch: OverlayBatch, row: Uint8Array, live: Uint8Array): number {
  const value = batch.get("meta", row);
  if (value === undefined) return 0;
  const { bodyDigest, ...version } = decodeVersion(value);
  if (bodyDigest === undefined) return 0;
  invariant(version.previous !== undefined, "a renewal has replaced a row (R77)");
  const restored = encodeVersion({ ...version, previous: concatBytes(version.previous, bodyOfRow(live)) });
  batch.put("meta", row, restored);
  return Math.max(0, restored.length - value.length);
}

export function encodedVersionBytes({ by, action, previous, bodyDigest }: Version): number {
  return authorAt + 2 + by.length + action.length + (previous?.length ?? 0) + (bodyDigest?.length ?? 0);
}

export function encodeVersion(version: Version): Uint8Array {
  const value = Buffer.allocUnsafe(encodedVersionBytes(version));
  writeVersion(value, 0, version);
  return value;
}

/** Writes `encodedVersionBytes` bytes. */
export function writeVersion(to: Buffer, start: number, version: Version): void {
  const { kind, extent, revision, by, action, previous, bodyDigest } = version;
  const actionAt = start + authorAt + 1 + by.length;
  const previousAt = actionAt + 1 + action.length;
  to[start] = 1 + versionKinds.indexOf(kind) + (bodyDigest === undefined ? 0 : digestFlag);
  to.writeUInt16BE(extent, start + 1);
  to.writeDoubleBE(revision, start + revisionAt);
  to[start + authorAt] = by.length;
  if (by !== "") to.write(by, start + authorAt + 1, "latin1");
  to[actionAt] = action.length;
  if (action !== "") to.write(action, actionAt + 1, "latin1");
  if (previous !== undefined) to.set(previous, previousAt);
  if (bodyDigest !== undefined) to.set(bodyDigest, previousAt + (previous?.length ?? 0));
}

/**
 * Reads only the revision of the version from `start` to `end`.
 * @throws ProtocolError
 */
export function revisionOfVersion(bytes: Uint8Array, start: number, end: number): number {
  if (start + authorAt > end) throw new ProtocolError("version row: too short");
  return readSafeInteger(bytes, start + revisionAt);
}

/** @throws ProtocolError; `previous` is a view */
export function decodeVersion(value: Uint8Array): Version {
  const kindByte = value[0] ?? 0;
  const kind = versionKinds[(kindByte & ~digestFlag) - 1];
  const hasDigest = kindByte >= digestFlag;
  const digestAt = value.length - (hasDigest ? bodyDigestBytes : 0);
  const actionAt = authorAt + 1 + (value[authorAt] ?? 0);
  const previousAt = actionAt + 1 + (value[actionAt] ?? 0);
  if (kind === undefined || previousAt > digestAt)
    throw new ProtocolError("version row: unknown kind or too short");
  const head = Buffer.from(value.buffer, value.byteOffset, previousAt);
  return {
    kind,
    extent: head.readUInt16BE(1),
    revision: head.readDoubleBE(revisionAt),
    by: head.toString("latin1", authorAt + 1, actionAt),
    action: head.toString("latin1", actionAt + 1),
    previous: previousAt === digestAt ? undefined : value.subarray(previousAt, digestAt),
    bodyDigest: hasDigest ? value.subarray(digestAt) : undefined,
  };
}
