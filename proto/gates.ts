/**
 * The version gates (R11): for each feature, the cluster version from which every member can read or serve
 * it. Below that version, no process may propose, store or send it. Only the features that the previous
 * release lacks have a gate (R141). docs/internals/formats.md lists the bytes that each feature adds.
 * @module
 */

export const gates = {
  /** A transaction claims its caller's idempotency key in the keyspace that the key protects (R70). */
  claims: 12,
  /** The end of a job lets its irrevocable operations finish, and fails no task (ADR 141). */
  cleanCancels: 12,
} as const;

/** @param version - absent before the cluster has one */
export function hasFeature(version: number | undefined, feature: keyof typeof gates): boolean {
  return (version ?? 1) >= gates[feature];
}
