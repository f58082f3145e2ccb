import { mkdirSync, readFileSync, statfsSync, statSync } from "node:fs";
import { open, readdir, rename, rm, writeFile } from "node:fs/promises";
import { hostname } from "node:os";
import { dirname, join } from "node:path";
import type { DiskSpace } from "../contract/engine.ts";
import { StorageError } from "../contract/errors.ts";

export function spaceOf(path: string): DiskSpace {
  const { bavail, bsize, blocks } = statfsSync(path);
  return { freeBytes: bavail * bsize, totalBytes: blocks * bsize };
}

/** Names the file system of a path among those of all machines. */
export function diskIdOf(path: string): string {
  return `${machineId()}/${statSync(path).dev}`;
}

/** The containers of a Linux machine have their own host names, but one boot id. */
function machineId(): string {
  try {
    return readFileSync("/proc/sys/kernel/random/boot_id", "latin1").trim();
  } catch {
    return hostname();
  }
}

/** @throws StorageError `open_failed` */
export function makeDirectory(path: string): void {
  try {
    mkdirSync(path, { recursive: true });
  } catch (error) {
    throw new StorageError("open_failed", `cannot create ${path}`, error);
  }
}

/** Leaves an empty directory. It does not delete the directory, which may be a link or a mount point. */
export async function emptyDirectory(path: string): Promise<void> {
  makeDirectory(path);
  for (const name of await readdir(path))
    if (name !== "lost+found") await rm(join(path, name), { recursive: true });
  await syncPath(path);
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
export async function replaceFile(path: string, content: string | Uint8Array): Promise<void> {
  await writeFile(`${path}.new`, content);
  await syncPath(`${path}.new`);
  await rename(`${path}.new`, path);
  await syncPath(dirname(path));
}
