import { type FileHandle, open, readdir } from "node:fs/promises";
import { join } from "node:path";
import { syncPath } from "../journal/node-files.ts";

/** RocksDB numbers its log files upwards and writes to the newest alone. */
const logName = /^(\d+)\.log$/;

/**
 * Makes RocksDB's write-ahead log durable in the thread pool, so that no sync holds up this thread. As safe as
 * RocksDB's own: ADR 4 says why.
 */
export class RocksWal {
  readonly #dir: string;
  /** The newest log file at the last sync; those before it were synced after their last write. */
  #newest = -1;
  #file: FileHandle | undefined;

  /** @param dir - the database's directory */
  constructor(dir: string) {
    this.#dir = dir;
  }

  /**
   * Resolves when everything written before the call is durable. One at a time.
   * @throws the file system's error, after which what was written is in doubt for good: never try again (R8)
   */
  async sync(): Promise<void> {
    const numbers = (await readdir(this.#dir))
      .map((name) => Number(logName.exec(name)?.[1] ?? -1))
      .filter((number) => number >= 0 && number >= this.#newest)
      .sort((a, b) => a - b);
    for (const number of numbers) {
      if (number !== this.#newest) await this.#turnTo(number);
      await this.#file?.datasync();
    }
  }

  async close(): Promise<void> {
    await this.#file?.close();
    this.#file = undefined;
  }

  async #turnTo(number: number): Promise<void> {
    await this.close();
    this.#newest = number;
    try {
      this.#file = await open(join(this.#dir, `${String(number).padStart(6, "0")}.log`), "r");
    } catch (error) {
      // RocksDB removes a log file once all of it is in tables that it has synced.
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return;
      throw error;
    }
    await syncPath(this.#dir);
  }
}
