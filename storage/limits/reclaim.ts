const mebibyte = 2 ** 20;

/** When garbage is worth a compaction, and how large one may be. */
export interface ReclaimLimits {
  /**
   * The least garbage that starts a compaction is a sixteenth of the family's live bytes, within these
   * bounds. Every compaction also rewrites the files at the ends of its range, however little it frees.
   */
  readonly garbageBytesMin: number;
  readonly garbageBytesMax: number;
  /** Live bytes per call of `Maintenance.compact`. */
  readonly sliceBytes: number;
  /** Garbage is examined after deletes pause this long, so that a mass deletion gets one compaction. */
  readonly pauseMs: number;
  /** Without a pause, garbage is examined at this interval. */
  readonly intervalMs: number;
}

export const reclaimLimits: ReclaimLimits = {
  garbageBytesMin: mebibyte / 4,
  garbageBytesMax: 16 * mebibyte,
  sliceBytes: 512 * mebibyte,
  pauseMs: 3000,
  intervalMs: 30_000,
};
