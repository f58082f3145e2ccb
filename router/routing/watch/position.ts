import type { GroupId } from "#proto";

/** A token names at most this many shards, besides its floor and its origin (R27). */
export const marksMax = 63;

/** How far a watch is with all its keys: what a token says. */
export interface Standing {
  /** All changes up to this revision have been told, of whichever shard; and none behind it but for `marks`. */
  readonly floor: number;
  /**
   * Of these shards all changes up to their revisions have been told, and none behind those. So it is with shards that
   * have split off from one behind its revision, unless they have a mark themselves.
   */
  readonly marks: Marks;
}

export type Marks = ReadonlyMap<GroupId, number>;

/** How far a watch is with the keys of one shard. */
export interface Place {
  readonly shard: GroupId;
  /** All changes up to this revision have been told. */
  readonly upTo: number;
  /** Revision of the last change that was told from this place; 0 where there was none. */
  readonly told: number;
  /** What comes next may stand in the history of a shard from which this one has split off. */
  readonly isYoung: boolean;
}

/**
 * What a token says of these places. Where there is room, it names them all. Where there is not, only those of which
 * more was told than of the others: `mayTell` sees to it that these are few.
 * @param former - marks of the token with which these places began, or of the places that were there before them
 */
export function standingOf(places: readonly Place[], former: Marks): Standing {
  const floor = floorOf(places);
  const marks = new Map<GroupId, number>();
  if (places.length <= marksMax) {
    for (const { shard, upTo } of places) marks.set(shard, Math.min(upTo, marks.get(shard) ?? upTo));
  } else {
    for (const [shard, revision] of former) if (revision > floor) marks.set(shard, revision);
    for (const { shard, told } of places) if (told > floor) marks.set(shard, told);
  }
  return { floor, marks };
}

/** Whether a token can say that `place` has told the change of that revision; else the others must move on first. */
export function mayTell(places: readonly Place[], former: Marks, place: Place, revision: number): boolean {
  const others = places.filter((other) => other !== place);
  // Two of one shard have one mark between them.
  if (others.some(({ shard, upTo }) => shard === place.shard && upTo < revision)) return false;
  // In the order of revisions it is the floor alone that moves.
  if (places.length <= marksMax || others.every(({ upTo }) => upTo >= revision - 1)) return true;
  const floor = floorOf(places);
  if ([...former.values()].some((mark) => mark > floor)) return false;
  // The mark holds for shards that split off behind it, too.
  if (others.some(({ isYoung, upTo }) => isYoung && upTo < revision)) return false;
  return others.filter(({ told }) => told > floor).length < marksMax;
}

function floorOf(places: readonly Place[]): number {
  return places.reduce((floor, { upTo }) => Math.min(floor, upTo), Number.MAX_SAFE_INTEGER);
}
