import type { Address, BootId } from "#proto";

/** How many synced writes a node's data directory had completed when its process sent a packet. */
export interface SyncPoint {
  readonly sequence: number;
  /** A 32-bit checksum that only the node itself can compute, so a damaged point proves nothing (R40). */
  readonly check: number;
}

/**
 * Keeps a process that runs on a copied or rolled-back data directory out of the cluster (R1). A node's mesh
 * runs the check on every packet from a peer that also has one. Stateless routers and builds of cluster
 * version 4 have none.
 */
export interface LineageCheck {
  /** The latest sync point of this process. */
  readonly syncPoint: SyncPoint;
  /**
   * Checks the sender of a packet and records its sync point.
   * @param syncPoint - undefined until the sender has learned that this process has a lineage check
   * @returns false if the packet must be dropped
   */
  admit(from: Address, boot: BootId, syncPoint: SyncPoint | undefined): boolean;
}
