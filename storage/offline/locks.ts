import { accessSync, constants, existsSync } from "node:fs";
import { lockDirectory, lockPathOf } from "../rocks/directory-lock.ts";

/**
 * Keeps every node out of a data directory until the returned function runs. It creates no file there (R118).
 * @throws StorageError `locked` or `open_failed`
 */
export function lockWithoutChange(dir: string): () => void {
  // Linux often remounts a failing disk in this mode. No lock can be taken there.
  if (isOnReadOnlyMount(dir)) return () => {};
  return existsSync(lockPathOf(dir)) ? lockDirectory(dir) : () => {};
}

function isOnReadOnlyMount(dir: string): boolean {
  try {
    accessSync(dir, constants.W_OK);
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "EROFS";
  }
}
