/**
 * A deleted run is a sequence of keys that have only versions. A list visits every shard of its range, so a
 * boundary within a run costs a call that returns nothing (ADR 111).
 * @module
 */
import { compareBytes, type DeletedEdge, keyAfter, latin1Of } from "#proto";
import { type Engine, keyBytes } from "#storage";
import type { KeyRange } from "../store/owned-rows.ts";
import { StoredRows } from "../store/stored-sizes.ts";
import { boundaryBetween, groupsCutBy, shortestBetween } from "./key-groups.ts";

/** The boundary between a key and the stored keys before it; undefined if the shard has none. */
export function boundaryBefore(rows: StoredRows, shard: KeyRange, key: Uint8Array): Uint8Array | undefined {
  if (compareBytes(key, shard.start) <= 0) return undefined;
  const previous = rows.edgeKey({ ...shard, end: key }, "last");
  return previous && keyBytes(boundaryBetween(latin1Of(previous), latin1Of(key)));
}

/** The boundary between a key and the stored keys after it; undefined if the shard has none. */
export function boundaryAfter(rows: StoredRows, shard: KeyRange, key: Uint8Array): Uint8Array | undefined {
  const next = rows.edgeKey({ ...shard, start: keyAfter(key) }, "first");
  return next && keyBytes(shortestBetween(latin1Of(key), latin1Of(next)));
}

/** The run before the first live key of a range shard, or after its last, if another shard adjoins it. */
export function deletedEdge(
  engine: Engine,
  shard: KeyRange,
  edge: "first" | "last",
): DeletedEdge | undefined {
  const isHead = edge === "first";
  const outer = isHead ? shard.start : shard.end;
  if (outer.length === 0) return undefined;
  const rows = new StoredRows(engine, shard, "versions");
  const live = new StoredRows(engine, shard, "live").edgeKey(shard, edge);
  const boundary = live && (isHead ? boundaryBefore : boundaryAfter)(rows, shard, live);
  if (boundary === undefined) return undefined;
  const bytes = Math.round(rows.bytes(isHead ? { ...shard, end: boundary } : { ...shard, start: boundary }));
  return { boundary, bytes, endsGroup: groupsCutBy(latin1Of(boundary)) < groupsCutBy(latin1Of(outer)) };
}
