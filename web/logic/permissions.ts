import type { Access } from "../api/types.ts";

/** What the page offers to a token. The server enforces the same rules. */
export interface Permissions {
  /** The status of the cluster, its shards, operations and leases. */
  readonly seesCluster: boolean;
  readonly writesKeys: boolean;
  /** Previewing a plan needs this too. */
  readonly changesCluster: boolean;
}

export function permissionsOf({ level, keyspace }: Pick<Access, "level" | "keyspace">): Permissions {
  const seesCluster = keyspace === undefined;
  return { seesCluster, writesKeys: level !== "read", changesCluster: seesCluster && level === "admin" };
}
