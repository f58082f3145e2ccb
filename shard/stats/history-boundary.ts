/**
 * Finds where to split a shard whose key history nears its byte limit (ADR 111). The boundary adjoins a queue
 * or a lasting key, so it cuts neither a queue nor a deleted run, and no merge removes it again.
 * @module
 */
import { isInside, type Partition, queueRangeOf, slotAt, slotBoundary } from "#proto";
import type { Engine } from "#storage";
import type { KeyRange } from "../store/owned-rows.ts";
import { liveKeysAt, StoredRows } from "../store/stored-sizes.ts";
import type { VersionLog } from "../store/version-log.ts";
import { VersionReader } from "../store/version-reader.ts";
import { boundaryAfter, boundaryBefore } from "./deleted-runs.ts";
import { sizeQuantiles } from "./size-quantiles.ts";
import { rangeBoundary } from "./split-keys.ts";

/** Limits the search for a lasting key. A range with more live rows is not nearly empty, and may be cut. */
const searchLimits = { limit: 64, maxBytes: 4 * 1024 * 1024 };

export interface HistorySearch {
  readonly engine: Engine;
  readonly shard: KeyRange;
  readonly log: VersionLog;
  readonly partition: Partition;
  /** A live key is lasting if it also existed at this commit time. Locks and jobs usually did not. */
  readonly lastingMicros: number;
}

type Candidates = readonly (Uint8Array | undefined)[];

/** @returns the permitted boundary that divides the bytes most evenly; undefined if there is none */
export function historyBoundary(search: HistorySearch): Uint8Array | undefined {
  const { engine, shard, partition } = search;
  const rows = new StoredRows(engine, shard, "all");
  const candidates = partition === "hash" ? slotCandidates(search, rows) : keyCandidates(search, rows);
  let best: { readonly boundary: Uint8Array; readonly smallerBytes: number } | undefined;
  for (const boundary of candidates) {
    if (boundary === undefined || !isInside(boundary, shard)) continue;
    const parts = [
      { ...shard, end: boundary },
      { ...shard, start: boundary },
    ];
    if (parts.some((part) => rows.edgeKey(part, "first") === undefined)) continue;
    const smallerBytes = Math.min(...parts.map((part) => rows.bytes(part)));
    if (best === undefined || smallerBytes > best.smallerBytes) best = { boundary, smallerBytes };
  }
  return best?.boundary;
}

function keyCandidates(search: HistorySearch, rows: StoredRows): Candidates {
  const { shard } = search;
  const middle = rangeBoundary(rows, shard, sizeQuantiles(rows, shard), 1 / 2, 2);
  if (middle === undefined || !isInside(middle, shard)) return [];
  const queue = queueRangeOf(middle);
  if (queue !== undefined) return [queue.start, queue.end];
  const before = lastingKey(search, { ...shard, end: middle }, "last");
  const after = lastingKey(search, { ...shard, start: middle }, "first");
  return [
    after && (queueRangeOf(after)?.start ?? boundaryBefore(rows, shard, after)),
    before && (queueRangeOf(before)?.end ?? boundaryAfter(rows, shard, before)),
  ];
}

/** A queue's partition is in one slot, which no boundary cuts. */
function slotCandidates(search: HistorySearch, rows: StoredRows): Candidates {
  const { shard } = search;
  const middle = sizeQuantiles(rows, shard)(1 / 2);
  if (middle === undefined) return [];
  const before = lastingKey(search, { ...shard, end: middle }, "last");
  const after = lastingKey(search, { ...shard, start: middle }, "first");
  const slots = [before, after].flatMap((key) => (key === undefined ? [] : [slotAt(key), slotAt(key) + 1]));
  const lastSlot = slotAt(rows.edgeKey(shard, "last") ?? middle);
  return slots.filter((slot) => slot <= lastSlot).map((slot) => slotBoundary(slot));
}

function lastingKey(search: HistorySearch, keys: KeyRange, edge: "first" | "last"): Uint8Array | undefined {
  const { live, finished } = liveKeysAt(search.engine, keys, edge, searchLimits);
  return live.find((key) => isLasting(search, key)) ?? (finished ? undefined : live[0]);
}

function isLasting({ engine, shard, log, lastingMicros }: HistorySearch, liveKey: Uint8Array): boolean {
  const reader = new VersionReader({ rows: engine, keyspace: shard.keyspace, log });
  const nextChange = reader.next(liveKey, lastingMicros);
  return nextChange === undefined || nextChange.decode().previous !== undefined;
}
