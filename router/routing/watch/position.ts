import type { Change, GroupId } from "#proto";

/** A token names at most this many shards, in addition to its low watermark and its origin (R27). */
export const marksMax = 63;

/** The resume position of a watch across all its shards. A watch token encodes it. */
export interface WatchPosition {
  /**
   * Low watermark: every change with revision <= `floor` has been delivered, on every shard. Later changes have been
   * delivered only as recorded in `marks`.
   */
  readonly floor: number;
  /**
   * For the keys that each of these shards owned at its revision, exactly the changes up to that revision have been
   * delivered. If several marks apply to a key, that of its latest owner counts.
   */
  readonly marks: Marks;
  /** The changes at revision `floor` + 1 have been delivered from the logs of the shards up to this id. */
  readonly lastLog?: GroupId;
}

export type Marks = ReadonlyMap<GroupId, number>;

/** The position of a watch in one shard. */
export interface ShardPosition {
  readonly shard: GroupId;
  /** Every change up to this revision has been delivered. */
  readonly upTo: number;
  /** The revision of the last change delivered from here, or 0 if there was none. */
  readonly lastDelivered: number;
  /** The next changes may be in the history of a shard from which this one split off. */
  readonly mayReadParent: boolean;
  /** A mark of `shard` at `upTo` would apply to these keys: no later merge brought them to the shard. */
  readonly canMark: boolean;
  /** The next change to deliver. */
  readonly next: Change | undefined;
}

/**
 * Combines shard positions into a watch position. If all shards fit in a token, each gets a mark. Otherwise only those
 * that have delivered changes above the low watermark do, and `canDeliver` keeps their number small enough.
 * @param previous - the marks of the resume token, or of the cursors that these ones replaced
 */
export function positionOf(positions: readonly ShardPosition[], previous: Marks): WatchPosition {
  const floor = floorOf(positions);
  const marks = new Map<GroupId, number>();
  if (positions.length <= marksMax) {
    for (const { shard, upTo } of positions) marks.set(shard, upTo);
  } else {
    for (const [shard, revision] of previous) if (revision > floor) marks.set(shard, revision);
    for (const { shard, lastDelivered } of positions)
      if (lastDelivered > floor) marks.set(shard, lastDelivered);
  }
  return { floor, marks };
}

/**
 * Whether a token could represent the position after `shardPosition` delivers `revision`. If not, the other shards must
 * advance first.
 */
export function canDeliver(
  positions: readonly ShardPosition[],
  previous: Marks,
  shardPosition: ShardPosition,
  revision: number,
): boolean {
  const others = positions.filter((other) => other !== shardPosition);
  // Delivery in revision order moves only the low watermark, and needs no mark.
  if (positions.length <= marksMax || others.every(({ upTo }) => upTo >= revision - 1)) return true;
  const floor = floorOf(positions);
  if ([...previous.values()].some((mark) => mark > floor)) return false;
  // The new mark would also apply to shards that split off after it.
  if (others.some(({ mayReadParent, upTo }) => mayReadParent && upTo < revision)) return false;
  return others.filter(({ lastDelivered }) => lastDelivered > floor).length < marksMax;
}

/** Whether a shard has several cursors. @param positions - in key order */
export function sharesShard(positions: readonly ShardPosition[]): boolean {
  return positions.some(({ shard }, i) => shard === positions[i + 1]?.shard);
}

export function floorOf(positions: readonly ShardPosition[]): number {
  return positions.reduce((floor, { upTo }) => Math.min(floor, upTo), Number.MAX_SAFE_INTEGER);
}
