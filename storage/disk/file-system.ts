import { mkdirSync, statfsSync } from "node:fs";
import { open, rename, writeFile } from "node:fs/promises";
import { dirname } from "node:path";
import type { DiskSpace } from "../engine.ts";
import { StorageError } from "../errors.ts";

export function spaceOf(path: string): DiskSpace {
  const { bavail, bsize, blocks } = statfsSync(path);
  return { freeBytes: bavail * bsize, totalBytes: blocks * bsize };
}

/** @throws StorageError `open_failed` */
export function makeDirectory(path: string): void {
  try {
    mkdirSync(path, { recursive: true });
  } catch (error) {
    throw new StorageError("open_failed", `cannot create ${path}`, error);
  }
}

/** Syncs a file, or the entries of a directory. */
export async function syncPath(path: string): Promise<void> {
  const file = await open(path, "r");
  try {
    await file.sync();
  } finally {
    await file.close();
  }
}

/** The new file is synced before the rename; otherwise some file systems keep neither after a power loss. */
export async function replaceFile(path: string, content: string): Promise<void> {
  await writeFile(`${path}.new`, content);
  await syncPath(`${path}.new`);
  await rename(`${path}.new`, path);
  await syncPath(dirname(path));
}
