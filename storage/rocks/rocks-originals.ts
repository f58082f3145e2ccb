import { existsSync, linkSync, mkdirSync, readdirSync, renameSync, rmdirSync, unlinkSync } from "node:fs";
import { join } from "node:path";
import type { Logger } from "#runtime";

const folderName = "originals";
const databaseFile = /^(\d+\.(sst|blob|log)|MANIFEST-\d+|CURRENT)$/;

/**
 * Hard links to the files of a database from before it was opened. While RocksDB opens, it deletes the logs
 * that it has replayed, and the tables that a damaged MANIFEST omits. A loss shows only after that, so these
 * files are put back for a salvage (R116). RocksDB changes none of them in place.
 */
export class Originals {
  readonly #path: string;
  readonly #folder: string;
  /** Empty if the database is new, or if the links cannot be created. */
  readonly #names: readonly string[] = [];

  constructor(path: string, logger: Logger) {
    this.#path = path;
    this.#folder = join(path, folderName);
    if (!existsSync(join(path, "CURRENT"))) return;
    try {
      // The links of a crashed start may be older than acknowledged writes, so they are never put back.
      this.discard();
      mkdirSync(this.#folder);
      const names = this.#list();
      for (const name of names) linkSync(join(path, name), join(this.#folder, name));
      this.#names = names;
    } catch (error) {
      // A node must start on a full disk, and on a file system without hard links.
      logger.warn({ path, error }, "the database is opened without links to its original files");
    }
  }

  /** Undoes the opening. The database must be closed, and must have acknowledged no write. */
  restore(): void {
    if (this.#names.length === 0) return;
    const originals = new Set(this.#names);
    // `CURRENT` goes last, so that it never names a missing MANIFEST.
    const ordered = [...this.#names.filter((name) => name !== "CURRENT"), "CURRENT"];
    for (const name of ordered) renameSync(join(this.#folder, name), join(this.#path, name));
    for (const name of this.#list()) if (!originals.has(name)) unlinkSync(join(this.#path, name));
  }

  discard(): void {
    if (!existsSync(this.#folder)) return;
    for (const name of readdirSync(this.#folder)) unlinkSync(join(this.#folder, name));
    rmdirSync(this.#folder);
  }

  #list(): string[] {
    return readdirSync(this.#path).filter((name) => databaseFile.test(name));
  }
}
