import type { GroupId, ReplicaId } from "#proto";

/** A follower that lacks entries and has acknowledged none for this long is stalled. */
const stalledAfterMs = 3_000;

interface Lagging {
  readonly term: number;
  readonly match: number;
  readonly sinceMs: number;
}

/**
 * Finds the followers of groups led here that are reachable but make no progress. They cannot help to commit
 * a write.
 */
export class Stalls {
  readonly #groups = new Map<GroupId, Map<ReplicaId, Lagging>>();

  /**
   * Records the position of a follower.
   * @returns whether the follower is stalled
   */
  observe(
    leader: { readonly group: GroupId; readonly term: number; readonly lastIndex: number },
    replica: ReplicaId,
    match: number,
    nowMs: number,
  ): boolean {
    const { group, term, lastIndex } = leader;
    if (match >= lastIndex) {
      this.#groups.get(group)?.delete(replica);
      return false;
    }
    const followers = this.#groups.get(group) ?? new Map<ReplicaId, Lagging>();
    const previous = followers.get(replica);
    if (previous?.term === term && previous.match === match)
      return nowMs - previous.sinceMs >= stalledAfterMs;
    this.#groups.set(group, followers.set(replica, { term, match, sinceMs: nowMs }));
    return false;
  }

  forget(group: GroupId): void {
    this.#groups.delete(group);
  }
}
