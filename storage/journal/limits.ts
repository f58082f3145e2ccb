const mebibyte = 2 ** 20;

/** What bounds the journal, on the disk and in memory. */
export interface JournalLimits {
  /** Of a file; one with a larger record outgrows it. The first files since an opening are smaller. */
  readonly fileBytes: number;
  /** Of all files together: beyond it the oldest is given up. */
  readonly journalBytes: number;
  /** Pieces of memory that the end of the journal is kept in. */
  readonly chunkBytes: number;
  /** Rows younger than this many bytes of journal stay out of the base: many are overwritten before. */
  readonly lagBytes: number;
  /** The same for states of groups: of a thousand groups each writes its own far less often than that. */
  readonly stateLagBytes: number;
}

export const journalLimits: JournalLimits = {
  fileBytes: 16 * mebibyte,
  journalBytes: 256 * mebibyte,
  chunkBytes: mebibyte,
  lagBytes: mebibyte / 4,
  stateLagBytes: 4 * mebibyte,
};
