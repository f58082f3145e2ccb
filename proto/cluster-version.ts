import type { FieldReader } from "./codec/msgpack.ts";

/**
 * The cluster version that this build supports. A build that adds something that earlier builds cannot read
 * or apply, such as a log command, increments it and gives the addition a row in `gates`. A
 * cluster's version is the minimum over its nodes and never decreases (R11).
 */
export const supportedClusterVersion = 11;

/** Returns an error message if this build is too old for the cluster, and undefined otherwise. */
export function buildTooOldError(supports: number, clusterVersion: number): string | undefined {
  if (supports >= clusterVersion) return undefined;
  return `this build supports cluster version ${supports}, the cluster is at ${clusterVersion}: start a newer build`;
}

/** Reads a cluster version from a message, log entry or row. A missing field means version 1. */
export function readClusterVersion(f: FieldReader): number {
  return f.optional((r) => r.integer(1)) ?? 1;
}
