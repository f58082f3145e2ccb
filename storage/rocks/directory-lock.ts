import { join } from "node:path";
import { openFailed, StorageError } from "../contract/errors.ts";
import { spaceOf } from "../disk/file-system.ts";
import { loadBinding } from "./rocks-binding.ts";

/** The first `lockDirectory` creates this file, and nothing deletes it. */
export function lockPathOf(dir: string): string {
  return join(dir, "lock");
}

/**
 * Locks a data directory until the returned function runs or the process ends. RocksDB's own lock does not
 * protect a damaged store, which is closed while it awaits its replacement, and then deleted (R105).
 * @throws StorageError `locked` or `open_failed`
 */
export function lockDirectory(dir: string): () => void {
  const binding = loadBinding();
  const path = lockPathOf(dir);
  let token: number;
  try {
    token = binding.tryFileLock(path);
  } catch (error) {
    throw openFailed(`${path} cannot be opened: ${(error as Error).message}`, error, spaceOf(dir));
  }
  if (token === 0) throw new StorageError("locked", `${dir} is already open in this or another process`);
  return () => binding.fileLockRelease(token);
}
