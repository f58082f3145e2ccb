/**
 * The version gates (R11): for each feature, the cluster version from which every member can read or serve
 * it. Below that version, no process may propose, store or send it. A released number never changes.
 * docs/internals/formats.md lists the bytes that each feature adds.
 * @module
 */

export const gates = {
  /** Transactions in one shard, TTLs and watches. */
  txns: 4,
  /** Placement's record of a recovery (R43). */
  recovery: 4,

  /** Client sessions, and idempotency keys in compact commands. */
  clientSessions: 5,
  /** The steps of a transaction over several shards. */
  commitSteps: 5,
  /** The operation `mark` and the condition `unmodified`. */
  marks: 5,
  /** The expiry watermark of a shard. */
  watermark: 5,
  /** Snapshots over several shards. */
  snapshots: 5,
  /** The internal keyspace. */
  systemKeyspace: 5,
  leases: 5,
  /** Warm and cold nodes. Below this version, every node is warm. */
  tiers: 5,
  /** A write response may carry a `LeaderTiming`. */
  leaderTiming: 5,
  /** Every process serves `monitorMethod`. */
  monitor: 5,
  /** Every node serves `nodeStorageMethod`. */
  nodeStorage: 5,
  /** Placement serves the dashboard's own listings. */
  dashboardListings: 5,

  /** Commit times, and with them key history and the ordered feed. */
  commitTimes: 6,
  /** The options `skipsReceipt` and `countsSlots` of a commit step, and its commit time. */
  stepOptions: 6,
  /** All routers look for a record under a derived idempotency key (R70). */
  derivedKeys: 6,
  /** The idempotency limit `separatesResults`. */
  separateResults: 6,
  /** The command that deletes a slice of a range. */
  deleteSlices: 6,
  /** The labels of cuts, their listing, and the places for backups. */
  cutLabels: 6,
  /** A lease names its owner, and the limits on leases can change. */
  leaseOwners: 6,
  /** Deleting a keyspace also retires the children of its unrecorded splits. */
  retiredChildren: 6,
  /** A keyspace's `max_bytes`. */
  sizeLimits: 6,
  /** An overloaded process is shared among its callers, and `sharing_enabled` can change. */
  sharing: 6,
  /** Tokens may be stored, and every process serves `tokenMethods`. */
  storedTokens: 6,
  /** The audit log. */
  audit: 6,
  /** The standby state of a cluster. */
  standby: 6,
  /** Every process serves `reservationMethods`. */
  reservations: 6,
  /** Every process serves `diagnosisMethod`. */
  diagnosis: 6,
  /** Every process serves the monitor request `top`. */
  top: 6,
  /** Placement can omit routine events from a listing. */
  routineEvents: 6,

  /** Placement records archives, and a standby its replayer's contact. */
  archives: 7,
  /** Closed clusters and imported tokens. */
  rebuild: 7,
  /** All routers recognise the retry of a grant that took one entry. */
  derivedLeaseIds: 7,

  /** Replicas are scrubbed (R106). */
  scrub: 8,
  /** Routers mark the writes of a rebuild, and leaders check the mark. */
  rebuildWrites: 8,
  /** A new shard can have vacancies (R31). */
  initialVacancies: 8,
  /** `merge_empty`, pinned shards, and an operation's `trigger`. */
  emptyMerges: 8,
  /** A task records the target that replaced its planned one. */
  redirects: 8,
  /** A large keyspace changes its tier without a decision for each shard. */
  tierDecisionsLimit: 8,

  /** Every node responds to polls of its clock, and entries carry its steps (R112, R113). */
  clusterClock: 9,
  /** Leaders propose bounded entries (R115). */
  boundedEntries: 9,
  /** A session also records the transactions whose keys a split may divide. */
  anyKeySessions: 9,
  /** Failed checks are logged, and a needed node continues despite damage (R117). */
  failedChecks: 9,
  /** Every router accepts the `pace` of an ordered watch. */
  pacedFeeds: 9,
  /** A watch token has its layout (R111). */
  layouts: 9,

  /** `history_disk_percent`, and the orders and commands that enforce it (R119). */
  historyBudget: 10,
  /** The history limit `isCompact`: renewals omit their values, and merges drop no version (R77). */
  compactHistory: 10,
  /** A purge also erases its values from open snapshots and from the change log (R120). */
  purgedCopies: 10,
  /** The idempotency limit `separatesKeys` (R69). */
  separateKeys: 10,
  /** Leaders propose entries whose increments keep a JSON content type. */
  jsonCounters: 10,
  /** Every node names its cluster in `/readyz`, so that a client can verify its address (R123). */
  discovery: 10,
  /** Every node reports its CPU, and a job has a `trigger` (R124). */
  cpuLoad: 10,
  /** A shard's row records that a split by load has made its boundary (R124). */
  loadBoundaries: 10,

  /** The record of a caller's idempotency key lasts for the whole retention (R69). */
  lastingKeys: 11,
  /** A stored token can have the role `backup` (R95). */
  backupRole: 11,
  /** Writes of one key that share a command have separate commit times, and so a version each (R77). */
  separateWrites: 11,
  /** A job holds the tasks of the shards that its splits will create. */
  plannedParts: 11,
  /** Placement counts the failures of each node (R140). */
  nodeFailures: 11,
  /** Routers read the cursor of a part of a listing, and shards can end one within a slot (R138). */
  historyParts: 11,
  /** A purge leaves the versions that a key gets while it runs, so that it ends under load (R138). */
  boundedPurges: 11,
  /** A keyspace records that it has kept history since its creation. */
  wholeHistory: 11,
  /** Every process serves `sharedCacheMethod` (R135). */
  sharedCaches: 11,
} as const;

export type Feature = keyof typeof gates;

/** @param version - absent before the cluster has one, and in the records and responses of version 1 */
export function hasFeature(version: number | null | undefined, feature: Feature): boolean {
  return (version ?? 1) >= gates[feature];
}

/**
 * The reason why a request is rejected until an upgrade has ended.
 * @param subject - the start of the message, with its verb: "a scrub needs"
 */
export function missingFeatureText(version: number, feature: Feature, subject: string): string {
  return `${subject} cluster version ${gates[feature]}, but the cluster is at version ${version}: upgrade every node and router first`;
}
