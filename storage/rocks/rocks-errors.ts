import { closeSync, existsSync, openSync, readSync } from "node:fs";
import { dirname, join } from "node:path";
import { isReadError, markDamage, markUnreadable, optionsDamage } from "../contract/errors.ts";

/** RocksDB's report of a failed read or opening of a file. Only a positional read names its range. */
const readFailure = /While (?:pread offset (\d+) len (\d+)|[a-z ]*read[a-z ]*): (.+): /;
/** The library's report of an `OPTIONS` file that is missing, or that it has read but cannot parse. */
const optionsFailure = /^Failed to load persisted column family options for ".*?": (?!IO error)/;
const chunkBytes = 2 ** 20;

/**
 * Marks an error of the library as damage if it shows a malformed, missing or unreadable file, although it is
 * no `Corruption` (R104). A failed read is repeated. An error that does not recur leaves the store sound, so
 * it only stops the node (R8).
 */
export function classifyError(error: unknown): void {
  if (!(error instanceof Error)) return;
  if (optionsFailure.test(error.message)) return markDamage(error, optionsDamage);
  const [, offset = "0", bytes = "Infinity", path] = readFailure.exec(error.message) ?? [];
  if (path === undefined) return;
  try {
    readRange(path, Number(offset), Number(offset) + Number(bytes));
  } catch (again) {
    if (isReadError(again)) markUnreadable(error, path);
    // A directory that has been moved or unmounted lacks its other files too.
    const isMissing = (again as NodeJS.ErrnoException).code === "ENOENT";
    if (isMissing && existsSync(join(dirname(path), "CURRENT"))) markDamage(error, `${path} is missing`);
  }
}

function readRange(path: string, start: number, end: number): void {
  const file = openSync(path, "r");
  try {
    const chunk = Buffer.allocUnsafe(Math.min(chunkBytes, end - start));
    for (let at = start; at < end;) {
      // A read that meets a bad sector returns the bytes before it. Only the next one reports the error.
      const count = readSync(file, chunk, 0, Math.min(chunk.length, end - at), at);
      if (count === 0) return;
      at += count;
    }
  } finally {
    closeSync(file);
  }
}
