import { readdirSync, renameSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { truncatedRecovery } from "../contract/errors.ts";

/** The options of a database that has only its default column family, which Kvorum does not use. */
export const defaultOptions = `[Version]
  rocksdb_version=11.0.0
  options_file_version=1.1
[DBOptions]
[CFOptions "default"]
`;

/**
 * Completes a database whose creation was interrupted. RocksDB writes `CURRENT` before its first `OPTIONS`
 * file, and the library rejects a database that has only the former. This adds the missing file and deletes
 * nothing, so it is safe without the database's lock. RocksDB supersedes the file while it opens. A database
 * with rows has lost the file in another way, and stays rejected.
 * @returns whether the file was added
 */
export function completeCreation(path: string): boolean {
  const names = readdirSync(path);
  if (!names.includes("CURRENT") || names.some((name) => /^OPTIONS-\d+$/.test(name))) return false;
  if (holdsRows(path, names)) return false;
  const options = join(path, "OPTIONS-000001");
  writeFileSync(`${options}.dbtmp`, defaultOptions, { flush: true });
  renameSync(`${options}.dbtmp`, options);
  return true;
}

/**
 * Rejects a database that has rows but no `CURRENT` file. RocksDB would create an empty one in its place, and
 * delete every table (R116).
 * @throws StorageError `truncated_recovery`
 */
export function checkCurrent(path: string): void {
  const current = join(path, "CURRENT");
  if (statSync(current, { throwIfNoEntry: false }) === undefined && holdsRows(path, readdirSync(path)))
    throw truncatedRecovery(`${current} is missing`);
}

function holdsRows(path: string, names: readonly string[]): boolean {
  return names.some(
    (name) => /\.(sst|blob)$/.test(name) || (name.endsWith(".log") && statSync(join(path, name)).size > 0),
  );
}
