import { type FileHandle, open, readdir } from "node:fs/promises";
import { join } from "node:path";
import { syncPath } from "../journal/node-files.ts";

/** RocksDB numbers its WAL files in ascending order and writes only to the newest. */
const logName = /^(\d+)\.log$/;

/**
 * Syncs RocksDB's write-ahead log in the thread pool, so that no sync blocks the main thread. ADR 4 explains why this
 * is as safe as RocksDB's own sync.
 */
export class RocksWal {
  readonly #dir: string;
  /** The newest WAL file at the last sync. All older files were synced after their last write. */
  #newest = -1;
  #file: FileHandle | undefined;

  /** @param dir - the database's directory */
  constructor(dir: string) {
    this.#dir = dir;
  }

  /**
   * Resolves when everything written before the call is durable. Calls must not overlap.
   * @throws the file system's error. The state of the written data is then unknown, so never retry (R8)
   */
  async sync(): Promise<void> {
    const numbers = (await readdir(this.#dir))
      .map((name) => Number(logName.exec(name)?.[1] ?? -1))
      .filter((number) => number >= 0 && number >= this.#newest)
      .sort((a, b) => a - b);
    for (const number of numbers) {
      if (number !== this.#newest) await this.#switchTo(number);
      await this.#file?.datasync();
    }
  }

  async close(): Promise<void> {
    await this.#file?.close();
    this.#file = undefined;
  }

  async #switchTo(number: number): Promise<void> {
    await this.close();
    this.#newest = number;
    try {
      this.#file = await open(join(this.#dir, `${String(number).padStart(6, "0")}.log`), "r");
    } catch (error) {
      // RocksDB deletes a WAL file once all its data is in synced tables.
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return;
      throw error;
    }
    await syncPath(this.#dir);
  }
}
