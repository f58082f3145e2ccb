/** Host timing, in ms. Scale all values together: `leaseMs` must stay below `electionMinMs` (R17). */
export interface HostTiming {
  readonly tickMs: number;
  readonly heartbeatMs: number;
  /** Election timeouts are drawn from [electionMinMs, electionMaxMs) for each election. */
  readonly electionMinMs: number;
  readonly electionMaxMs: number;
  /** Duration of the leader's lease (L in R17). */
  readonly leaseMs: number;
  /** A leader that is idle for this long quiesces its group (R20). */
  readonly quiesceAfterMs: number;
  /** A ReadIndex request with no response after this long is retried under a new id (R18). */
  readonly readRetryMs: number;
  /** A write in flight for longer than this suspends the node's heartbeats and gives up its leases (R8). */
  readonly slowWriteMs: number;
  /** A node gives up leadership if its syncs take this long and four times as long as its peers' (R39). */
  readonly slowSyncMs: number;
  /** A node gives up leadership if its round trips take this long and four times its peers' (R39). */
  readonly slowRoundTripMs: number;
}

export const defaultTiming: HostTiming = {
  tickMs: 50,
  heartbeatMs: 100,
  electionMinMs: 600,
  electionMaxMs: 1200,
  leaseMs: 200,
  quiesceAfterMs: 500,
  readRetryMs: 300,
  slowWriteMs: 1000,
  slowSyncMs: 100,
  slowRoundTripMs: 150,
};

/**
 * Size limits of the host. The limits are soft: a single command, entry or row always passes, so no limit
 * depends on the maximum value size (R29).
 */
export interface HostLimits {
  readonly maxEntriesBytesPerMessage: number;
  /** Bounds the log that a leader reads for each response of a lagging follower (R13). */
  readonly maxEntriesPerMessage: number;
  readonly maxInflightMessages: number;
  readonly maxInflightBytes: number;
  readonly maxUncommittedBytes: number;
  readonly maxCommittedBytesPerReady: number;
  /** The commands of one turn are split into entries of at most this size. */
  readonly maxEntryBytes: number;
  /** A group's log is compacted when it exceeds this size. */
  readonly compactLogBytes: number;
  /** A live follower can always delay compaction until the log reaches this size (R9). */
  readonly compactCapBytes: number;
  /** The log that is kept for a follower that is catching up, if the disk has room (R9). */
  readonly retainedLogBytes: number;
  /** Writes slow down after the followers on one healthy node lag by this much (R103). */
  readonly pacedLagBytes: number;
  readonly snapshotChunkBytes: number;
  /** Maximum number of unacknowledged chunks per snapshot stream. */
  readonly snapshotWindowChunks: number;
  readonly snapshotBytesPerS: number;
  /** A store that accepts less than this slows a group's writes only if the quorum needs it (R102). */
  readonly pacedBytesPerSMin: number;
  /** Rows deleted or installed in one slice (R13). */
  readonly sliceRows: number;
  /** Maximum number of campaigns started per tick after a node becomes suspected (R20). */
  readonly campaignsPerTick: number;
  /** Maximum number of groups that are awake at a time because a node failed, returned or restarted (R20). */
  readonly wakeWindow: number;
  /** Maximum number of groups that are awake at a time because a request woke them (R20). */
  readonly requestWindow: number;
  /** Maximum number of quiesced groups that confirm reads at a time (R20). */
  readonly readWindow: number;
}

const mebibyte = 1024 * 1024;

export const defaultLimits: HostLimits = {
  maxEntriesBytesPerMessage: 2 * mebibyte,
  maxEntriesPerMessage: 128,
  maxInflightMessages: 256,
  maxInflightBytes: 8 * mebibyte,
  maxUncommittedBytes: 64 * mebibyte,
  maxCommittedBytesPerReady: 4 * mebibyte,
  maxEntryBytes: 2 * mebibyte,
  compactLogBytes: 8 * mebibyte,
  compactCapBytes: 64 * mebibyte,
  retainedLogBytes: 1024 * mebibyte,
  pacedLagBytes: 16 * mebibyte,
  snapshotChunkBytes: 256 * 1024,
  snapshotWindowChunks: 8,
  snapshotBytesPerS: 32 * mebibyte,
  pacedBytesPerSMin: mebibyte / 4,
  sliceRows: 1000,
  campaignsPerTick: 128,
  wakeWindow: 256,
  requestWindow: 384,
  readWindow: 1024,
};
