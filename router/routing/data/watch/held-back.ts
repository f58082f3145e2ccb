import { type GroupId, inRange, type KeyRange, rangesOverlap } from "#proto";
import type { CursorPosition } from "./position-tracker.ts";

/** A token has room for this many held-back shards beside its shard positions. */
export const heldBackMax = 48;

type Cursor = CursorPosition & { readonly range: KeyRange };

/**
 * The keys of a watch that are *held back*: its token gives their shards positions of their own, outside its
 * low watermark. A watch of many shards, or one that passes a merge, delivers an event only once the low
 * watermark has come near it, so an unavailable shard would otherwise stop all others (R111).
 */
export class HeldBack {
  #ranges: KeyRange[] = [];

  get isEmpty(): boolean {
    return this.#ranges.length === 0;
  }

  add({ range }: Cursor): void {
    this.#ranges.push(range);
  }

  has({ range }: Cursor): boolean {
    return this.#ranges.some(({ start, end }) => rangesOverlap(start, end, range.start, range.end));
  }

  hasKey(key: Uint8Array): boolean {
    return this.#ranges.some(({ start, end }) => inRange(key, start, end));
  }

  /** Keeps only the keys of these cursors. */
  keep(cursors: readonly Cursor[]): void {
    this.#ranges = cursors.map(({ range }) => range);
  }

  /** The cursors that the low watermark covers. */
  others<C extends Cursor>(cursors: readonly C[]): readonly C[] {
    return this.isEmpty ? cursors : cursors.filter((cursor) => !this.has(cursor));
  }

  /** The held-back cursors. Those of a split's children replace their parent's. */
  among<C extends Cursor>(cursors: readonly C[]): readonly C[] {
    return this.isEmpty ? [] : cursors.filter((cursor) => this.has(cursor));
  }

  positionsOf(cursors: readonly Cursor[]): ReadonlyMap<GroupId, number> {
    return new Map(this.among(cursors).map(({ shard, upTo }) => [shard, upTo]));
  }
}

/** Whether one position describes all keys of the cursor's shard. */
export function isOnlyCursor(cursor: Cursor, cursors: readonly Cursor[]): boolean {
  return cursors.every((other) => other === cursor || other.shard !== cursor.shard);
}
