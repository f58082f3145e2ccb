/**
 * What the history of a key records about the origin of a change.
 * @module
 */

import { FieldReader, ProtocolError } from "../codec/msgpack.ts";
import { timeMicrosMax } from "../times.ts";

/** Maximum length of each field of an attribution, in UTF-8. */
export const attributionBytesMax = 64;

/** The sender of a write. It is no part of the request's fingerprint. */
export interface Attribution {
  /** The name of the token; empty if it has none. */
  readonly by: string;
  /** Shared by all writes of one range delete, undo or restore; otherwise empty. */
  readonly action: string;
  /**
   * A purge of the write's keys follows, so its deletes save no value, and need no space (R120). A
   * transaction over several shards ignores it.
   */
  readonly isPurge?: boolean | undefined;
}

export const noAttribution: Attribution = { by: "", action: "" };

export function isAttributionText(text: string): boolean {
  return text.length <= attributionBytesMax && /^[\x21-\x7e]*$/.test(text);
}

/**
 * How far a transaction's writes reach, so that an undo can tell from one of its keys whether it would revert
 * only a part. It is `severalKeyspaces`, `oneKey`, or else one more than the length of the common prefix of
 * the written user keys.
 */
export type Extent = number;
export const extents = { severalKeyspaces: 0, oneKey: 0xffff } as const;

/**
 * @param keys - of one keyspace
 * @param offset - where the user key starts in each
 */
export function extentOf(keys: readonly Uint8Array[], offset = 0): Extent {
  const [first] = keys;
  if (first === undefined) return extents.oneKey;
  let shared = first.length;
  let longest = first.length;
  for (const key of keys) {
    let at = offset;
    while (at < shared && key[at] === first[at]) at += 1;
    shared = at;
    longest = Math.max(longest, key.length);
  }
  return shared === longest ? extents.oneKey : 1 + shared - offset;
}

/** The origin of the changes of a transaction over several shards. */
export interface Provenance extends Attribution {
  /** Covers both branches, and ignores the internal keyspace. */
  readonly extent: Extent;
}

export function provenanceFields({ by, action, extent }: Provenance): readonly unknown[] {
  return [by, action, extent];
}

/** @throws ProtocolError */
export function readProvenance(value: unknown): Provenance {
  const f = new FieldReader(value, "provenance");
  const by = f.text();
  const action = f.text();
  const extent = f.integer();
  if (!isAttributionText(by) || !isAttributionText(action) || extent > extents.oneKey)
    throw new ProtocolError("provenance: a field is out of range");
  return { by, action, extent };
}

/**
 * Reads a time to which a shard's clock may be raised.
 * @throws ProtocolError
 */
export function readTimeMicros(f: FieldReader): number {
  const micros = f.integer();
  if (micros > timeMicrosMax) throw new ProtocolError("a time is out of range");
  return micros;
}

/** A commit time is a trailing field, which the entries of cluster version 5 lack. */
export function commitTimeFields(commitMicros: number | undefined): readonly unknown[] {
  return commitMicros === undefined ? [] : [commitMicros];
}

/**
 * The time has no limit: a home's choice is above its clock, which may be at `timeMicrosMax`, and the shards
 * must be able to read what they have stored or proposed (R12).
 * @throws ProtocolError
 */
export function readCommitTime(f: FieldReader): { commitMicros?: number } {
  const commitMicros = f.optional((r) => r.integer());
  return commitMicros === undefined ? {} : { commitMicros };
}
