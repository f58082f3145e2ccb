import { fsync } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { promisify } from "node:util";

/**
 * Yarn's Plug'n'Play replaces Node's file handles by a class whose `sync` only throws. Nodes and backups need
 * that method, so this implements it on the handle's descriptor.
 */
export async function completeFileHandles(): Promise<void> {
  const handle = await open(new URL(import.meta.url));
  const prototype: FileHandle = Object.getPrototypeOf(handle);
  prototype.sync = function (this: FileHandle): Promise<void> {
    return promisify(fsync)(this.fd);
  };
  await handle.close();
}
