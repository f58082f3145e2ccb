import type { GroupId } from "#proto";
import {
  canDeliver,
  floorOf,
  type Marks,
  marksMax,
  positionOf,
  type ShardPosition,
  sharesShard,
  type WatchPosition,
} from "./position.ts";

/**
 * Decides which event a watch may deliver next, so that a token can express the position after it (R27).
 *
 * A mark names a shard, so it cannot describe keys that are still catching up on a merged shard's log. While there are
 * such keys, the watch is *ordered*: the marks stay as they were, and changes are delivered by revision, then by log, so
 * that only the low watermark moves.
 */
export class PositionTracker {
  /** The marks of the resume token, or of the cursors before they last changed. */
  #marks: Marks;
  /** The last change delivered in order. */
  #last: { readonly revision: number; readonly log: GroupId } | undefined;
  #isOrdered = false;

  constructor(from: WatchPosition | undefined) {
    this.#marks = from?.marks ?? new Map();
    if (from?.lastLog !== undefined) this.#last = { revision: from.floor + 1, log: from.lastLog };
  }

  /** Saves the marks. Must be called before cursors are replaced, and before one loses `canMark`. */
  save(cursors: readonly ShardPosition[]): void {
    this.#marks = this.positionOf(cursors).marks;
  }

  positionOf(cursors: readonly ShardPosition[]): WatchPosition {
    const position = this.#checkOrdered(cursors) ? this.#ordered(cursors) : positionOf(cursors, this.#marks);
    return this.#last?.revision === position.floor + 1 ? { ...position, lastLog: this.#last.log } : position;
  }

  /** Whether `cursor` may deliver an event at `revision`. If not, the other cursors must advance first. */
  canDeliver(cursors: readonly ShardPosition[], cursor: ShardPosition, revision: number): boolean {
    if (!this.#checkOrdered(cursors)) return canDeliver(cursors, this.#marks, cursor, revision);
    return cursors.every(
      (other) => other === cursor || other.upTo >= revision || other.next?.revision === revision,
    );
  }

  /** Records the change that `canDeliver` has just allowed. */
  recordDelivered(revision: number, log: GroupId): void {
    if (this.#isOrdered) this.#last = { revision, log };
  }

  /** Whether a change just above the low watermark was delivered, possibly before the watch resumed. */
  wasDelivered(revision: number, log: GroupId): boolean {
    return revision === this.#last?.revision && log <= this.#last.log;
  }

  /** Marks below the low watermark are kept while any is above it, because they override those of ancestors. */
  #ordered(cursors: readonly ShardPosition[]): WatchPosition {
    const floor = floorOf(cursors);
    const kept = this.#hasMarkAbove(floor) ? [...this.#marks] : [];
    return { floor, marks: new Map(kept.map(([shard, revision]) => [shard, Math.max(revision, floor)])) };
  }

  #checkOrdered(cursors: readonly ShardPosition[]): boolean {
    // If the token cannot name all shards, new marks could be mistaken for the saved ones.
    const needsSaved = this.#isOrdered && cursors.length > marksMax && this.#hasMarkAbove(floorOf(cursors));
    this.#isOrdered = needsSaved || sharesShard(cursors) || cursors.some(({ canMark }) => !canMark);
    return this.#isOrdered;
  }

  #hasMarkAbove(floor: number): boolean {
    return [...this.#marks.values()].some((revision) => revision > floor);
  }
}
