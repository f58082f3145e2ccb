import type { Change, GroupId } from "#proto";

/** A token lists at most this many shards, in addition to its low watermark and its origin (R27). */
export const listedShardsMax = 63;

/** The resume position of a watch across all its shards. A watch token encodes it. */
export interface WatchPosition {
  /** Low watermark: every change up to this revision has been delivered, on every shard. */
  readonly floor: number;
  /**
   * For the keys that each of these shards owned at its revision, exactly the changes up to that revision
   * have been delivered. If several positions apply to a key, that of its latest owner counts.
   */
  readonly shardPositions: ReadonlyMap<GroupId, number>;
  /** The changes at revision `floor` + 1 have been delivered from the logs of the shards up to this id. */
  readonly lastLog?: GroupId;
}

/** The position of one cursor of a watch. */
export interface CursorPosition {
  readonly shard: GroupId;
  /** Every change up to this revision has been delivered. */
  readonly upTo: number;
  /** The revision of the last change or page delivered from here, or 0 if there was none. */
  readonly lastDelivered: number;
  /** The next changes may be in the history of a shard from which this one split off. */
  readonly mayReadParent: boolean;
  /** A merge after `upTo` may have brought the keys to `shard`, whose position would not apply to them. */
  readonly mayReadMerged: boolean;
  /** The next change to deliver. */
  readonly next: Change | undefined;
}

/**
 * Decides which event a watch may deliver next, so that a token can express the position after it (R27). If
 * all shards fit in a token, it lists each. Otherwise it lists those that have delivered changes above the
 * low watermark, and `canDeliver` keeps their number small enough.
 *
 * A shard position cannot describe keys that are still catching up on a merged shard's log. While there are
 * such keys, the watch is *ordered*: the shard positions stay as they were, and changes are delivered by
 * revision, then by log, so that only the low watermark moves.
 */
export class PositionTracker {
  /** The shard positions of the resume token, or of the cursors before they last changed. */
  #saved: WatchPosition["shardPositions"];
  /** The last change delivered in order. */
  #last: { readonly revision: number; readonly log: GroupId } | undefined;
  #isOrdered = false;

  constructor(from: WatchPosition | undefined) {
    this.#saved = from?.shardPositions ?? new Map();
    if (from?.lastLog !== undefined) this.#last = { revision: from.floor + 1, log: from.lastLog };
  }

  /** Must be called before cursors are replaced, and before the `mayReadMerged` of one becomes true. */
  save(cursors: readonly CursorPosition[]): void {
    this.#saved = this.positionOf(cursors).shardPositions;
  }

  positionOf(cursors: readonly CursorPosition[]): WatchPosition {
    const floor = floorOf(cursors);
    const shardPositions = new Map<GroupId, number>();
    if (this.#checkOrdered(cursors)) {
      // Positions below the low watermark are kept while any is above it: they override those of ancestors.
      const kept = this.#hasSavedAbove(floor) ? this.#saved : [];
      for (const [shard, revision] of kept) shardPositions.set(shard, Math.max(revision, floor));
    } else if (cursors.length <= listedShardsMax) {
      for (const { shard, upTo } of cursors) shardPositions.set(shard, upTo);
    } else {
      for (const [shard, revision] of this.#saved) if (revision > floor) shardPositions.set(shard, revision);
      for (const { shard, lastDelivered } of cursors)
        if (lastDelivered > floor) shardPositions.set(shard, lastDelivered);
    }
    const position = { floor, shardPositions };
    return this.#last?.revision === floor + 1 ? { ...position, lastLog: this.#last.log } : position;
  }

  /** Whether `cursor` may deliver an event at `revision`. If not, the other cursors must advance first. */
  canDeliver(cursors: readonly CursorPosition[], cursor: CursorPosition, revision: number): boolean {
    const others = cursors.filter((other) => other !== cursor);
    if (this.#checkOrdered(cursors))
      return others.every(({ upTo, next }) => upTo >= revision || next?.revision === revision);
    // Delivery in revision order moves only the low watermark, and needs no shard position.
    if (cursors.length <= listedShardsMax || others.every(({ upTo }) => upTo >= revision - 1)) return true;
    const floor = floorOf(cursors);
    if (this.#hasSavedAbove(floor)) return false;
    // The new position would also apply to shards that split off after it.
    if (others.some(({ mayReadParent, upTo }) => mayReadParent && upTo < revision)) return false;
    return others.filter(({ lastDelivered }) => lastDelivered > floor).length < listedShardsMax;
  }

  /**
   * Whether each cursor's position is its shard's in the last result of `positionOf`, or else the low
   * watermark, without regard to splits and merges.
   */
  isDirect(cursors: readonly CursorPosition[], { floor }: WatchPosition): boolean {
    return !this.#isOrdered && (cursors.length <= listedShardsMax || !this.#hasSavedAbove(floor));
  }

  /** Whether the cursor's position alone says what it has delivered. */
  isPastLastLog({ upTo }: CursorPosition): boolean {
    return upTo >= (this.#last?.revision ?? 0);
  }

  /**
   * Adds a cursor that has been outside the low watermark, if a token can then describe it.
   * @returns whether it was added
   */
  tryAdd(cursors: readonly CursorPosition[], added: CursorPosition): boolean {
    if (added.mayReadParent || !this.isPastLastLog(added)) return false;
    const { floor, shardPositions } = this.positionOf(cursors);
    const hasRoom = shardPositions.size < listedShardsMax || added.lastDelivered <= floor;
    if (this.#isOrdered || added.upTo < floor || !hasRoom) return false;
    const saved = new Map(shardPositions);
    if (added.lastDelivered > floor) saved.set(added.shard, added.lastDelivered);
    else saved.delete(added.shard);
    this.#saved = saved;
    return true;
  }

  /** Records the change that `canDeliver` has just allowed. */
  recordDelivered(revision: number, log: GroupId): void {
    if (this.#isOrdered) this.#last = { revision, log };
  }

  /** Whether a change just above the low watermark was delivered, possibly before the watch resumed. */
  wasDelivered(revision: number, log: GroupId): boolean {
    return revision === this.#last?.revision && log <= this.#last.log;
  }

  #checkOrdered(cursors: readonly CursorPosition[]): boolean {
    // If the token cannot list all shards, new positions could be mistaken for the saved ones.
    const needsSaved =
      this.#isOrdered && cursors.length > listedShardsMax && this.#hasSavedAbove(floorOf(cursors));
    this.#isOrdered = needsSaved || sharesShard(cursors) || cursors.some((cursor) => cursor.mayReadMerged);
    return this.#isOrdered;
  }

  #hasSavedAbove(floor: number): boolean {
    return [...this.#saved.values()].some((revision) => revision > floor);
  }
}

/**
 * Whether a shard has several cursors.
 * @param cursors - in key order
 */
export function sharesShard(cursors: readonly CursorPosition[]): boolean {
  return cursors.some(({ shard }, i) => shard === cursors[i + 1]?.shard);
}

function floorOf(cursors: readonly CursorPosition[]): number {
  return cursors.reduce((floor, { upTo }) => Math.min(floor, upTo), Number.MAX_SAFE_INTEGER);
}
