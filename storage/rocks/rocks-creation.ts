import { readdirSync, renameSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** The options of a database that has only its default column family, which Kvorum does not use. */
const defaultOptions = `[Version]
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
  const holdsRows = (name: string): boolean =>
    /\.(sst|blob)$/.test(name) || (name.endsWith(".log") && statSync(join(path, name)).size > 0);
  if (names.some(holdsRows)) return false;
  const options = join(path, "OPTIONS-000001");
  writeFileSync(`${options}.dbtmp`, defaultOptions, { flush: true });
  renameSync(`${options}.dbtmp`, options);
  return true;
}
