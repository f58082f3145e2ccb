/**
 * The version gates (R11): for each feature, the cluster version from which every member can read or serve
 * it. Below that version, no process may propose, store or send it. Only the features that the previous
 * release lacks have a gate (R141). docs/internals/formats.md lists the bytes that each feature adds.
 * @module
 */

export const gates = {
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

/** @param version - absent before the cluster has one */
export function hasFeature(version: number | undefined, feature: Feature): boolean {
  return (version ?? 1) >= gates[feature];
}

/**
 * The reason why a request is rejected until an upgrade has ended.
 * @param subject - the start of the message, with its verb: "a scrub needs"
 */
export function missingFeatureText(version: number, feature: Feature, subject: string): string {
  return `${subject} cluster version ${gates[feature]}, but the cluster is at version ${version}: upgrade every node and router first`;
}
