import { accessSync, constants, existsSync, symlinkSync } from "node:fs";
import { join, resolve } from "node:path";
import { StorageError } from "../contract/errors.ts";
import { lockDirectory, lockPathOf } from "../rocks/directory-lock.ts";
import { loadBinding } from "../rocks/rocks-binding.ts";

/**
 * Keeps every node out of a data directory until the returned function runs. It creates no file there (R118).
 * @param scratch - an empty folder, which must exist until then
 * @throws StorageError `locked` or `open_failed`
 */
export function lockWithoutChange(dir: string, scratch: string): () => void {
  // Linux often remounts a failing disk in this mode. No lock can be taken there.
  if (isOnReadOnlyMount(dir)) return () => {};
  const unlock = existsSync(lockPathOf(dir)) ? lockDirectory(dir) : undefined;
  try {
    const unlockDatabase = lockDatabase(resolve(dir, "rocksdb", "LOCK"), scratch);
    return () => {
      unlockDatabase();
      unlock?.();
    };
  } catch (error) {
    unlock?.();
    throw error;
  }
}

function isOnReadOnlyMount(dir: string): boolean {
  try {
    accessSync(dir, constants.W_OK);
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "EROFS";
  }
}

/**
 * Takes RocksDB's lock, the only one that releases up to 0.7.0 take. It is a lock of `fcntl`, for which Node
 * has no call, so this opens an empty database whose lock file is a link to `lockPath`.
 */
function lockDatabase(lockPath: string, scratch: string): () => void {
  if (!existsSync(lockPath)) return () => {};
  symlinkSync(lockPath, join(scratch, "LOCK"));
  const handle = new (loadBinding().Database)();
  try {
    handle.open(scratch, { name: "default", readOnly: false });
  } catch (error) {
    if ((error as { code?: unknown }).code === "ERR_DATABASE_LOCKED")
      throw new StorageError("locked", `${lockPath} is held by another process`, error);
    throw new StorageError("open_failed", `${lockPath} cannot be locked: ${(error as Error).message}`, error);
  }
  return () => handle.close();
}
