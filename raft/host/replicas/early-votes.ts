import type { GroupId, ReplicaId } from "#proto";
import type { Message } from "#raft/core";

/** Beyond this many requests, the oldest are dropped. Candidates retry anyway. */
const keptMax = 256;
/** After this long, the election has moved on. */
const keptMs = 1_000;

interface Vote {
  readonly group: GroupId;
  readonly message: Message;
}

/**
 * Buffers vote requests for the child of a split that this node has not applied yet. The parent's leader
 * sends them in the same turn as the split's commit. Dropping them would leave the child leaderless for an
 * election timeout. TiKV buffers them too.
 */
export class EarlyVotes<T extends Vote> {
  #kept: { readonly vote: T; readonly atMs: number }[] = [];

  keep(vote: T, nowMs: number): void {
    const { kind } = vote.message;
    if (kind !== "vote" && kind !== "preVote") return;
    if (this.#kept.length >= keptMax) this.#kept.shift();
    this.#kept.push({ vote, atMs: nowMs });
  }

  /** Removes and returns the requests for a replica that now exists. */
  take(group: GroupId, replica: ReplicaId, nowMs: number): T[] {
    if (this.#kept.length === 0) return [];
    const fresh = this.#kept.filter(({ atMs }) => nowMs - atMs < keptMs);
    const isFor = ({ vote }: { vote: T }): boolean => vote.group === group && vote.message.to === replica;
    this.#kept = fresh.filter((kept) => !isFor(kept));
    return fresh.filter(isFor).map(({ vote }) => vote);
  }
}
