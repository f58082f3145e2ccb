/**
 * Estimates the CPU time of requests from their rows and bytes, in µs of a typical core. A node scales the
 * estimates to the time that it has measured, so only their ratios matter (ADR 116).
 * @module
 */

/** The estimated work of one replica, in µs per second, by what decides where it is done. */
export interface ReplicaWork {
  /** Proposing writes, and the reads that other routers send here because this replica leads. */
  readonly leaderUs: number;
  /** Applying the writes that it has proposed. Every other replica does the same work. */
  readonly applyUs: number;
  /** The reads that other routers send here although this replica need not lead. */
  readonly remoteReadUs: number;
  /** The reads of this node's own router, beyond the cost of sending them to another node. */
  readonly localReadUs: number;
  /** The work of this node's own router for the replica. It moves only if clients follow the shard. */
  readonly routerUs: number;
}

/** The cost of a request in the router, including HTTP. */
export const routerUs = { read: 30, write: 40, scan: 150 } as const;

/** The additional cost in the router if another node serves a read. */
export const forwardUs = 8;

export function getUs(bytes: number): number {
  return 12 + bytes / 1_000;
}

/** @param costBytes - what the page has spent of the budget of its `ReadThrottle` */
export function pageUs(costBytes: number): number {
  return costBytes / 256;
}

/** The cost of a command on the leader alone: admission, replication and the response. */
export function proposeUs(bytes: number): number {
  return 20 + bytes / 200;
}

/** The cost of a command on each replica. Up to some size, a longer command usually has more rows. */
export function applyUs(bytes: number): number {
  return 20 + Math.min(bytes, 64 * 1024) / 16 + bytes / 400;
}
