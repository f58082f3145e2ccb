const mebibyte = 2 ** 20;

/** Limits of the journal's use of disk and memory. */
export interface JournalLimits {
  /** Size of a file. A larger record makes its file grow. The first files after opening are smaller. */
  readonly fileBytes: number;
  /** Total size of all files, beyond which the oldest is retired. */
  readonly journalBytes: number;
  /** Size of the memory chunks that hold the tail. */
  readonly chunkBytes: number;
  /** Rows in this many latest journal bytes stay out of the base, because many are soon overwritten. */
  readonly lagBytes: number;
  /** The same for group state rows, which each of a thousand groups overwrites far less often. */
  readonly stateLagBytes: number;
  /** The same for user rows, while a large share of them is overwritten within it. */
  readonly hotLagBytes: number;
}

export const journalLimits: JournalLimits = {
  fileBytes: 16 * mebibyte,
  journalBytes: 256 * mebibyte,
  chunkBytes: mebibyte,
  lagBytes: mebibyte / 4,
  stateLagBytes: 4 * mebibyte,
  hotLagBytes: 16 * mebibyte,
};
