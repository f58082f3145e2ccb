import { closeSync, openSync, readdirSync, readSync, statSync, writeSync } from "node:fs";
import { join } from "node:path";

/**
 * Flips one bit in the largest of RocksDB's files whose name contains `part`, in place.
 * @param offsetOf - by default the middle, which holds rows
 * @returns the file's path
 */
export function flipBit(
  dataDir: string,
  part: string,
  offsetOf: (bytes: number) => number = (bytes) => Math.floor(bytes / 2),
): string {
  const folder = join(dataDir, "rocksdb");
  const [largest] = readdirSync(folder)
    .filter((name) => name.includes(part))
    .map((name) => join(folder, name))
    .map((path) => ({ path, bytes: statSync(path).size }))
    .sort((a, b) => b.bytes - a.bytes);
  if (largest === undefined) throw new Error(`${folder} has no ${part} file`);
  const file = openSync(largest.path, "r+");
  const byte = Buffer.alloc(1);
  const offset = offsetOf(largest.bytes);
  readSync(file, byte, 0, 1, offset);
  writeSync(file, Buffer.of(byte.readUInt8() ^ 4), 0, 1, offset);
  closeSync(file);
  return largest.path;
}
