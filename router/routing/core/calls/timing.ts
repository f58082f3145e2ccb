import type { GroupId, LeaderTiming, NodeId } from "#proto";

/** Where the time of one call to a shard went. Durations are in ms. */
export interface CallTiming {
  /** The start of the call, on the router's monotonic clock. */
  readonly startMs: number;
  readonly keyspace: string;
  readonly shard: GroupId | undefined;
  /** The shard's leader according to the route cache. */
  readonly leader: NodeId | undefined;
  /** The recipient of the attempt that ended the call, or else of the oldest one without a response. */
  readonly node: NodeId | undefined;
  readonly attempts: number;
  /** Until that attempt was sent: route lookups, failed attempts and backoff. */
  readonly retryMs: number;
  /** Why the last failed attempt failed; empty if none did. */
  readonly retryReason: string;
  /** From then until the end of the call. */
  readonly attemptMs: number;
  /** Set if a leader has reported its part of `attemptMs`. */
  readonly onLeader: LeaderTiming | undefined;
}

/**
 * The call whose callback is running. A request's last call explains its latency, and this slot brings it to
 * the listener through any layers of scans, transactions and leases. It costs a fast request no allocation.
 * Only `Call.deliver` sets it.
 */
export interface EndedCall {
  current: { timing(): CallTiming } | undefined;
}
