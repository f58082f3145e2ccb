/** When the leader first saw a state, on the monotonic clock. */
export interface Onset {
  readonly sinceMs: number;
  /** That was in the first model of its term. */
  readonly orEarlier: boolean;
}

/** The history of a shard that is not healthy. */
export interface Trouble {
  readonly unhealthySinceMs: number;
  readonly leaderless: Onset | undefined;
}

export function continueTrouble(before: Trouble | undefined, hasLeader: boolean, now: Onset): Trouble {
  return {
    unhealthySinceMs: before?.unhealthySinceMs ?? now.sinceMs,
    leaderless: hasLeader ? undefined : (before?.leaderless ?? now),
  };
}
