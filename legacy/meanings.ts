/**
 * The changes in the meaning of placement's commands and of a charter, each with the cluster version from
 * which it holds. A log entry can be applied long after its release, and must then have the effect that it
 * had on the other replicas. Apply takes the version from placement's replicated row, so all replicas agree.
 * @module
 */

const since = {
  /** The label `tier=cold` makes a node cold. */
  tierLabels: 5,
  /** Deleting a keyspace also retires the children of its unrecorded splits. */
  retiredChildren: 6,
  /** A shard that starts at an operator's boundary is pinned. */
  pins: 8,
  /** A new cluster starts with `merge_empty`. */
  emptyMerges: 8,
  /** A task records the target that replaced its planned one. */
  redirects: 8,
  /** Each group has a record of its last scrub (R106). */
  scrubAges: 8,
  /** A large keyspace changes its tier without a decision for each shard. */
  tierDecisionsLimit: 8,
  /** A new cluster starts with a budget for key history (R119). */
  historyBudget: 10,
  /** A shard's row records that a split by load has made its boundary (R124). */
  loadBoundaries: 10,
  /** A keyspace records that it has kept history since its creation. */
  wholeHistory: 11,
} as const;

/** @param version - absent before the cluster's row exists */
export function hasMeaning(version: number | undefined, meaning: keyof typeof since): boolean {
  return (version ?? 1) >= since[meaning];
}
