/** The end of the synced records: the number of the newest file, and an offset in it. */
export interface JournalEnd {
  readonly number: number;
  readonly offset: number;
}

/**
 * Keeps the end of the synced records outside the journal's files. They cannot show that their own end is
 * missing, because that looks like a crash before the sync (R7).
 */
export interface JournalWatermark {
  /** What the previous run has recorded, if that is known. */
  readonly recorded: JournalEnd | undefined;
  /** Called after each sync, before any write that it covers is acknowledged. It must not throw. */
  record(end: JournalEnd): void;
  close(): Promise<void>;
}
