import type { GroupId } from "#proto";

/** `changing`: not healthy for a short time, although all its nodes are up. */
export type Condition = "healthy" | "changing" | "degraded" | "unavailable";

/** The times are on the monotonic clock. */
export interface Trouble {
  readonly condition: Exclude<Condition, "healthy">;
  readonly unhealthySinceMs: number;
  /** `orEarlier`: this placement leader has never seen a leader of the shard. */
  readonly leaderless: { readonly sinceMs: number; readonly orEarlier: boolean } | undefined;
}

/** The shards that are not healthy. */
export type Troubles = ReadonlyMap<GroupId, Trouble>;
