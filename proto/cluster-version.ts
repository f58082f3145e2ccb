import type { FieldReader } from "./codec.ts";

/**
 * The cluster version that this build supports. A build that brings something which earlier ones cannot read or
 * apply, such as a new log command, counts it up, and names the new number as that from which on the new may be
 * proposed. A cluster is at the least version that its nodes support, and never goes back (R11).
 */
export const supportedClusterVersion = 5;

/** Why a node of this build has no place in a cluster; undefined: it has. */
export function whyTooOld(supports: number, clusterVersion: number): string | undefined {
  if (supports >= clusterVersion) return undefined;
  return `this build supports cluster version ${supports}, the cluster is at ${clusterVersion}: start a newer build`;
}

/** A cluster version in messages, logs and rows. Builds that did not write any mean the first. */
export function readClusterVersion(f: FieldReader): number {
  return f.optional((r) => r.integer(1)) ?? 1;
}
