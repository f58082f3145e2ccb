import { readFile } from "node:fs/promises";

let lastRead: Promise<unknown> = Promise.resolve();

/**
 * Reads a file of the package for a response. The process reads one at a time, because concurrent requests
 * would otherwise take the file descriptors that are reserved for the store (R41).
 */
export function readStaticFile(path: string): Promise<Buffer> {
  const read = lastRead.then(() => readFile(path));
  // The chain must keep neither the error nor the content.
  lastRead = read.catch(() => {}).then(() => {});
  return read;
}
