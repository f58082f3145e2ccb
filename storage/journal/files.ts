import type { Done } from "../contract/engine.ts";

/** A journal file with positional reads and writes. */
export interface JournalFile {
  /** The file's size. It grows with a write beyond the end. */
  readonly bytes: number;
  /**
   * Writes all of `bytes`, which must not change before `done`. The data is durable only after a later
   * `sync`. A file is written sequentially: a write may destroy the old content that follows it.
   */
  write(bytes: Uint8Array, position: number, done: Done): void;
  /** Makes all earlier writes durable. */
  sync(done: Done): void;
  /**
   * Reads `length` bytes at `position`, or fewer at the end of the file.
   * @throws the I/O error
   */
  read(position: number, length: number): Uint8Array;
}

/**
 * The journal's folder. Callbacks may run before the call returns. After an error the state of the written
 * data is unknown, so nothing is retried (R8).
 */
export interface JournalFiles {
  /** The names of the files that existed when the folder was opened. Their content is durable. */
  list(): readonly string[];
  /**
   * Opens a file from `list`.
   * @throws the I/O error
   */
  open(name: string): JournalFile;
  /** Creates a file of `bytes` zeros, durable once `done` runs. A crash never leaves a partial file. */
  create(name: string, bytes: number, done: (file: JournalFile | undefined, error?: Error) => void): void;
  /** The rename is durable once `done` runs. An open file stays usable. */
  rename(from: string, to: string, done: Done): void;
  remove(name: string, done: Done): void;
  /** Closes all files after the I/O in flight has completed. */
  close(done: () => void): void;
}
