import { compareBytes, type GroupId, isSameRange, type ShardDescriptor } from "#proto";
import type { KeyRange } from "../routes/route-map.ts";
import { commonRange, hullOf, type Selection } from "./selection.ts";
import { type CursorOwner, ShardCursor } from "./shard-cursor.ts";

/**
 * Divides and joins a watch's cursors. Each function returns cursors in key order. A key's revisions increase across
 * splits and merges (R25), so a position stays valid for any part of its cursor's range.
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
    if (cursor.shard === shard.id && isSameRange(cursor.range, range)) return [cursor];
    const isMerged = owner.context.cache.shard(cursor.shard) === undefined;
    return [new ShardCursor(owner, shard.id, shard.epoch.version, range, cursor.restIn(shard.id, isMerged))];
  });
}

/** Divides a cursor at the bounds of `source`, a merged shard that owned only some of its keys. */
export function divided(owner: CursorOwner, cursor: ShardCursor, source: KeyRange): ShardCursor[] {
  const { shard, version, range } = cursor;
  return partsOf(range, source, owner.selection).map(
    (part) => new ShardCursor(owner, shard, version, part, cursor.restIn(undefined, false)),
  );
}

function partsOf(range: KeyRange, source: KeyRange, selection: Selection): KeyRange[] {
  const before = compareBytes(range.start, source.start) < 0 ? { ...range, end: source.start } : undefined;
  const after = source.end.length > 0 ? { ...range, start: source.end } : undefined;
  return [before, source, after].flatMap((part) => {
    const isEmpty = part === undefined || (part.end.length > 0 && compareBytes(part.start, part.end) >= 0);
    const common = isEmpty ? undefined : commonRange(part, range);
    return (common && selection.within(common)) ?? [];
  });
}

/** Replaces the cursors of a shard by one, once none of them is ahead of the others. */
export function joined(owner: CursorOwner, cursors: readonly ShardCursor[]): ShardCursor[] {
  const byShard = new Map<GroupId, ShardCursor[]>();
  for (const cursor of cursors) byShard.set(cursor.shard, [...(byShard.get(cursor.shard) ?? []), cursor]);
  return [...byShard].flatMap(([shard, parts]) => {
    const [first] = parts;
    const revision = Math.min(...parts.map(({ upTo }) => upTo));
    if (first === undefined || parts.length === 1 || !parts.every((part) => part.canRewindTo(revision)))
      return parts;
    const range = parts.map((part) => part.range).reduce(hullOf);
    return [new ShardCursor(owner, shard, first.version, range, { after: { revision }, canMark: true })];
  });
}
