import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Cancel, Clock, Logger } from "#runtime";
import { replaceFile } from "../disk/file-system.ts";
import { truncatedRecovery } from "../errors.ts";

const fileName = "sequence";
const recordEveryMs = 1000;

/**
 * Detects a truncated recovery (R7). RocksDB silently drops everything after a damaged WAL record, including
 * votes and acknowledged entries. Within a second of a synced write, its sequence number is saved in a file
 * next to the database. A recovery that ends below that number has lost acknowledged data. No write waits for
 * the file, so it may lag but is never ahead.
 */
export class SequenceFile {
  readonly #path: string;
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** Both start below 0, so that the sync of an empty database is recorded too. */
  #synced = -1;
  #recorded = -1;
  #timer: Cancel | undefined;
  #recording: Promise<void> = Promise.resolve();

  constructor(dir: string, clock: Clock, logger: Logger) {
    this.#path = join(dir, fileName);
    this.#clock = clock;
    this.#logger = logger;
  }

  /**
   * Compares the recovered sequence number with the recorded one. A missing or torn file only causes a
   * warning.
   * @throws StorageError `truncated_recovery`
   */
  check(recovered: number): void {
    const recorded = this.#read();
    if (recorded === undefined) {
      if (recovered > 0) {
        this.#logger.warn(
          { path: this.#path, recovered },
          "no readable sequence file: a truncated recovery would go unnoticed",
        );
      }
      return;
    }
    this.#recorded = recorded;
    if (recovered < recorded) {
      throw truncatedRecovery(
        `recovery ended at sequence ${recovered}, but everything up to ${recorded} was synced`,
      );
    }
  }

  /** Reports the sequence number of a synced write. The file is updated within a second. */
  synced(sequence: number): void {
    this.#synced = sequence;
    this.#timer ??= this.#clock.after(recordEveryMs, () => {
      this.#timer = undefined;
      this.#recording = this.#recording.then(() => this.#record());
    });
  }

  /** Cancels the timer and records the last synced sequence number. */
  async close(): Promise<void> {
    this.#timer?.();
    this.#timer = undefined;
    await this.#recording;
    await this.#record();
  }

  async #record(): Promise<void> {
    const synced = this.#synced;
    if (synced <= this.#recorded) return;
    try {
      await replaceFile(this.#path, `${synced} ${synced}\n`);
      this.#recorded = synced;
    } catch (error) {
      // The guard now lags, which is safe: the data itself was synced.
      this.#logger.warn({ path: this.#path, error }, "the sequence file cannot be written");
    }
  }

  /** The file holds the number twice, so that a torn write is detected. */
  #read(): number | undefined {
    try {
      const [, first, second] = /^(\d+) (\d+)\n$/.exec(readFileSync(this.#path, "latin1")) ?? [];
      return first !== undefined && first === second ? Number(first) : undefined;
    } catch {
      return undefined;
    }
  }
}
