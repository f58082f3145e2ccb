import { isReadError, markUnreadable, StorageError } from "../contract/errors.ts";

/**
 * Runs a read of the file at `path`, and repeats it once if the disk fails it.
 * @throws StorageError `read_failed`, which is damage, if the error recurs (R104); or any other I/O error
 */
export function readTwice<T>(path: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (!isReadError(error)) throw error;
  }
  try {
    return read();
  } catch (error) {
    if (!isReadError(error)) throw error;
    markUnreadable(error, path);
    throw new StorageError("read_failed", `${path} cannot be read`, error);
  }
}
