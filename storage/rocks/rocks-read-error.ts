import { closeSync, openSync, readSync } from "node:fs";
import { isReadError, markUnreadable } from "../errors.ts";

/** RocksDB's report of a failed read or opening of a file. Only a positional read names its range. */
const readFailure = /IO error: While (?:pread offset (\d+) len (\d+)|[a-z ]*read[a-z ]*): (.+): /;
const chunkBytes = 2 ** 20;

/**
 * Repeats the read that `error` reports, and marks the error as damage if the disk fails it again (R104).
 * An error that does not recur leaves the store sound, so it only stops the node (R8).
 */
export function confirmReadError(error: unknown): void {
  if (!(error instanceof Error)) return;
  const [, offset = "0", bytes = "Infinity", path] = readFailure.exec(error.message) ?? [];
  if (path === undefined) return;
  try {
    readRange(path, Number(offset), Number(offset) + Number(bytes));
  } catch (again) {
    if (isReadError(again)) markUnreadable(error, path);
  }
}

function readRange(path: string, start: number, end: number): void {
  const file = openSync(path, "r");
  try {
    const chunk = Buffer.allocUnsafe(Math.min(chunkBytes, end - start));
    for (let at = start; at < end; ) {
      // A read that meets a bad sector returns the bytes before it. Only the next one reports the error.
      const count = readSync(file, chunk, 0, Math.min(chunk.length, end - at), at);
      if (count === 0) return;
      at += count;
    }
  } finally {
    closeSync(file);
  }
}
