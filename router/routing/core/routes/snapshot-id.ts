import { createHash } from "node:crypto";
import {
  type ClusterId,
  compareBytes,
  cutNameLength,
  encode,
  FieldReader,
  snapshotTtlMsMax,
  tryDecode,
} from "#proto";
import type { Random } from "#runtime";
import type { KeyRange } from "./route-map.ts";

/** Limits of a snapshot's scope, which keep its id short enough for a URL. */
export const snapshotKeyspacesMax = 256;
export const snapshotBoundBytesMax = 256;

const format = 1;
const randomBytes = 16;
const timeBytes = 6;

/** The keys that a snapshot covers: the same range of user keys in each keyspace. */
export interface SnapshotScope {
  /** Keyspace ids, ascending. */
  readonly keyspaces: readonly number[];
  readonly range: KeyRange;
}

/** The content of a snapshot's id. It names the shards that have the snapshot, so any router can serve it. */
export interface SnapshotId extends SnapshotScope {
  readonly nonce: Uint8Array;
  readonly ttlMs: number;
}

/**
 * Random bytes, and then the time of opening.
 * @param openedMs - wall clock in ms since 1970
 */
export function newNonce(random: Random, openedMs: number): Uint8Array {
  const time = Buffer.alloc(timeBytes);
  time.writeUIntBE(openedMs, 0, timeBytes);
  return Buffer.concat([Buffer.from(random.hex(randomBytes), "hex"), time]);
}

/** Undefined if the nonce has no time, as in the ids that old releases have stored. */
export function openedMsOf({ nonce }: SnapshotId): number | undefined {
  const hasTime = nonce.length === randomBytes + timeBytes;
  return hasTime ? Buffer.from(nonce).readUIntBE(randomBytes, timeBytes) : undefined;
}

export function encodeSnapshotId({ nonce, ttlMs, keyspaces, range }: SnapshotId): string {
  return Buffer.from(encode([format, nonce, ttlMs, keyspaces, range.start, range.end])).toString("base64url");
}

/** Returns undefined if `text` is not the id of a snapshot. */
export function decodeSnapshotId(text: string): SnapshotId | undefined {
  const id = tryDecode(readSnapshotId, Buffer.from(text, "base64url"));
  if (id === undefined) return undefined;
  const isValid = id.ttlMs <= snapshotTtlMsMax && scopeError(id.keyspaces.length, id.range) === undefined;
  return isValid && encodeSnapshotId(id) === text ? id : undefined;
}

function readSnapshotId(bytes: Uint8Array): SnapshotId {
  const f = FieldReader.of(bytes, "snapshot id");
  f.choice([format]);
  const nonce = f.bytes();
  const ttlMs = f.integer(1);
  const keyspaces = f.list((keyspace) => new FieldReader([keyspace], "keyspace id").integer(1));
  return { nonce, ttlMs, keyspaces, range: { start: f.bytes(), end: f.bytes() } };
}

/** Returns the reason why no snapshot can have this scope, if there is one. */
export function scopeError(keyspaces: number, { start, end }: KeyRange): string | undefined {
  if (keyspaces < 1 || keyspaces > snapshotKeyspacesMax)
    return `a snapshot covers 1 to ${snapshotKeyspacesMax} keyspaces, not ${keyspaces}`;
  if (Math.max(start.length, end.length) > snapshotBoundBytesMax)
    return `the prefix, start and end of a snapshot have at most ${snapshotBoundBytesMax} bytes`;
  return end.length > 0 && compareBytes(start, end) >= 0 ? "the end must be after the start" : undefined;
}

/**
 * The name under which shards know the snapshot. It depends on the whole id, so an id with an altered scope
 * names nothing. It also depends on the cluster, so no snapshot outlives a recovery, which may have lost some
 * of its rows (R43).
 */
export function cutNameOf(cluster: ClusterId, id: string): string {
  return createHash("sha256").update(`${cluster}/${id}`).digest("hex").slice(0, cutNameLength);
}
