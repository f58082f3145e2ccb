import type { GroupId, KeyspaceDescriptor, Tier } from "#proto";

/**
 * The shards that change tier together, and their history. That is one shard of a range keyspace, or all
 * shards of a hash keyspace, which spreads its busy keys over all of them.
 */
export interface TierUnit {
  readonly keyspace: KeyspaceDescriptor;
  readonly shards: readonly GroupId[];
  readonly tier: Tier;
  /** The range version of a single shard; 0 for a hash keyspace. */
  readonly version: number;
  /** The sum of the shards' epochs, which rises with every move, split and merge. */
  readonly epochs: number;
  /** Until this time on the leader's clock, the temperature may be too low, so no quiet time is gained. */
  readonly restsUntilMs: number;
  /** Writes and reads that miss memory, per second. Undefined while a shard has no leader. */
  readonly temperature: number | undefined;
  /** Writes and all reads, per second: the temperature with the empty caches of newly moved replicas. */
  readonly requestsPerSecond: number;
  /**
   * The time below `cold_qps`, less a charge for the requests above it. At most `cold_after_ms`; 0 in the
   * cold tier.
   */
  readonly quietMs: number;
  /** The time at or above `warm_qps`, less the time below it. At most `warm_after_ms`. */
  readonly busyMs: number;
  /** The quiet time that the log holds. */
  readonly loggedQuietMs: number;
}

/** The unit of each shard of an `auto` keyspace. */
export type TierUnits = ReadonlyMap<GroupId, TierUnit>;
