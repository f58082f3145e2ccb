import type { FieldReader } from "./codec/msgpack.ts";

/**
 * The cluster version that this build supports. A build that adds something that earlier builds cannot read
 * or apply, such as a log command, increments it and gives the addition a row in `gates`. A
 * cluster's version is the minimum over its nodes and never decreases (R11).
 */
export const supportedClusterVersion = 12;

/**
 * The cluster version of the previous release, and the lowest that this build serves. Below it, a process
 * waits behind the upgrade barrier (R141), so no other code handles an older version or an older peer.
 */
export const previousClusterVersion = 11;

/** Returns an error message if this build is too old for the cluster, and undefined otherwise. */
export function buildTooOldError(supports: number, clusterVersion: number): string | undefined {
  if (supports >= clusterVersion) return undefined;
  return `this build supports cluster version ${supports}, the cluster is at ${clusterVersion}: start a newer build`;
}

/** Reads a cluster version from a message, log entry or row. A missing field means version 1. */
export function readClusterVersion(f: FieldReader): number {
  return f.optional((r) => r.integer(1)) ?? 1;
}
