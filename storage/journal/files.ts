/** Called once: with the error of the disk, or without one. */
export type Done = (error?: Error) => void;

/** A file of the journal, written at positions. */
export interface JournalFile {
  /** Its size; it grows when something is written behind its end. */
  readonly bytes: number;
  /**
   * Writes all of `bytes`, which must not change before `done`. Durable only after a later `sync`. A file is written from
   * front to back: what stood behind these bytes before may be gone.
   */
  write(bytes: Uint8Array, position: number, done: Done): void;
  /** Makes durable whatever was written before the call. */
  sync(done: Done): void;
  /** Up to `length` bytes from `position` on, fewer where the file ends. @throws the disk's error */
  read(position: number, length: number): Uint8Array;
}

/**
 * The folder of the journal. Callbacks may run before the call returns. After an error, what was written is in
 * doubt: nothing is tried again (R8).
 */
export interface JournalFiles {
  /** Names of the files found at the opening. What is in them is durable. */
  list(): readonly string[];
  /** A file that was found. @throws the disk's error */
  open(name: string): JournalFile;
  /** A new file of `bytes` written zeros. After a crash it is there whole from `done` on, never in part. */
  create(name: string, bytes: number, done: (file: JournalFile | undefined, error?: Error) => void): void;
  /** Durable when called back. The file stays usable. */
  rename(from: string, to: string, done: Done): void;
  remove(name: string, done: Done): void;
  /** Closes the files, after what is under way. */
  close(done: () => void): void;
}
