/** How fast a follower's share of a leader's reads rises and falls, per ms. The signal is a second old. */
const risePerMs = 0.05 / 1_000;
const fallPerMs = 0.025 / 1_000;
/** A share rises for at most this much of the time since the last read. */
const riseMsMax = 1_000;
/** The leader keeps the rest, so that its responses show when it has recovered. */
const sharesMax = 0.9;
/** The multiples of this number spread evenly between 0 and 1. */
const goldenFraction = (Math.sqrt(5) - 1) / 2;

/** A node's report that it is saturated is ignored after this long, so that the node is tried again. */
export const saturatedMsMax = 2_000;

/**
 * Diverts reads from a saturated leader to its followers (ADR 116). A follower's share rises while the leader
 * is saturated and the follower is not, and falls otherwise. So followers get no more than the excess, which
 * matters because they need a round trip to the leader for each read (R18).
 */
export class ReadSpreader<Node> {
  readonly #isSaturated: (node: Node, nowMs: number) => boolean;
  /** By leader and follower. Without saturation it is empty. */
  readonly #shares = new Map<Node, Map<Node, { share: number; atMs: number }>>();
  #position = 0;

  constructor(isSaturated: (node: Node, nowMs: number) => boolean) {
    this.#isSaturated = isSaturated;
  }

  /** Whether `choose` may return another node than this leader. */
  diverts(leader: Node, nowMs: number): boolean {
    return this.#shares.has(leader) || this.#isSaturated(leader, nowMs);
  }

  /** @param followers - the other voters of the shard that the caller can reach */
  choose(leader: Node, followers: readonly Node[], nowMs: number): Node {
    const shares = this.#shares.get(leader) ?? new Map<Node, { share: number; atMs: number }>();
    const isSaturated = this.#isSaturated(leader, nowMs);
    this.#position = (this.#position + goldenFraction) % 1;
    let chosen = leader;
    let sum = 0;
    for (const follower of followers) {
      const { share: before = 0, atMs = nowMs - 1 } = shares.get(follower) ?? {};
      const rises = isSaturated && !this.#isSaturated(follower, nowMs);
      const riseMs = rises ? Math.min(nowMs - atMs, riseMsMax) : 0;
      const fallen = Math.max(0, before - fallPerMs * (nowMs - atMs - riseMs));
      const share = Math.min(fallen + risePerMs * riseMs, sharesMax / followers.length);
      if (share > 0) shares.set(follower, { share, atMs: nowMs });
      else shares.delete(follower);
      if (sum <= this.#position && this.#position < sum + share) chosen = follower;
      sum += share;
    }
    // A node that no longer follows this leader gets no reads, and its entry would stay forever.
    if (sum === 0)
      for (const [node, { atMs }] of shares) if (nowMs - atMs > 1 / fallPerMs) shares.delete(node);
    if (shares.size > 0) this.#shares.set(leader, shares);
    else this.#shares.delete(leader);
    return chosen;
  }
}
