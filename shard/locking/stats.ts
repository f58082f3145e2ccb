/** Counters of one node since it started. */
export interface LockStats {
  /** Writes and reads that have waited for a lock. */
  waits: number;
  /** The total time of the waits that have ended. */
  waitedMs: number;
  /** Commands that were rejected with `locked`. */
  conflicts: number;
  /** Parts and commit records that this node has settled in place of their coordinator. */
  settled: number;
}
