import { compareBytes, isSameRange, type KeyRange, noBytes, type ShardDescriptor } from "#proto";
import { commonRange, hullOf, isEmptyRange } from "../../core/routes/key-ranges.ts";
import type { Selection } from "./selection.ts";
import { type CursorOwner, type CursorStart, ShardCursor } from "./shard-cursor.ts";

/**
 * Divides and joins a watch's cursors. Each function returns cursors in key order. A key's revisions increase
 * across splits and merges (R25), so a position stays valid for any part of its cursor's range.
 * @module
 */

/** The cursors for a shard's keys, continued from `cursors`. After a merge there are several. */
export function continuedIn(
  owner: CursorOwner,
  shard: ShardDescriptor,
  cursors: readonly ShardCursor[],
): ShardCursor[] {
  return cursors.flatMap((cursor) => {
    const common = commonRange(cursor.range, shard);
    const range = common && owner.selection.within(common);
    if (range === undefined) return [];
    const { version } = shard.epoch;
    if (cursor.shard !== shard.id || !isSameRange(cursor.range, range))
      return [new ShardCursor(owner, shard.id, version, range, cursor.restIn(shard.id))];
    cursor.version = version;
    return [cursor];
  });
}

/** Divides a cursor at the bounds of `source`, a merged shard that owned only some of its keys. */
export function divided(
  owner: CursorOwner,
  cursor: ShardCursor,
  source: KeyRange,
  start: CursorStart,
): ShardCursor[] {
  const { shard, version, range } = cursor;
  const before = compareBytes(range.start, source.start) < 0 ? { ...range, end: source.start } : undefined;
  const after = source.end.length > 0 ? { ...range, start: source.end } : undefined;
  return [before, source, after].flatMap((part) => {
    const common = part === undefined || isEmptyRange(part) ? undefined : commonRange(part, range);
    const selected = common && owner.selection.within(common);
    return selected === undefined ? [] : [new ShardCursor(owner, shard, version, selected, start)];
  });
}

/** Replaces the cursors of a shard by one, once none of them is ahead of the others. */
export function joined(owner: CursorOwner, cursors: readonly ShardCursor[]): ShardCursor[] {
  const byShard = Map.groupBy(cursors, ({ shard }) => shard);
  return [...byShard].flatMap(([shard, parts]) => {
    const [first] = parts;
    const revision = Math.min(...parts.map(({ upTo }) => upTo));
    if (first === undefined || parts.length === 1 || !parts.every((part) => part.canRewindTo(revision)))
      return parts;
    const range = parts.map((part) => part.range).reduce(hullOf);
    return [new ShardCursor(owner, shard, first.version, range, { revision, mayReadMerged: false })];
  });
}

/** Whether the cursors are in key order, and exactly one of them holds each selected key. */
export function isTiling(cursors: readonly ShardCursor[], selection: Selection): boolean {
  let start: Uint8Array = noBytes;
  for (const [i, { range }] of cursors.entries()) {
    const order = compareBytes(start, range.start);
    if (order > 0 || (order < 0 && selection.within({ start, end: range.start }))) return false;
    if (range.end.length === 0) return i === cursors.length - 1;
    start = range.end;
  }
  return selection.within({ start, end: noBytes }) === undefined;
}
