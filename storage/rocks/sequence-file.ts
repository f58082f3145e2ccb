import { readFileSync } from "node:fs";
import { rename, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Cancel, Clock, Logger } from "#runtime";
import { truncatedRecovery } from "../errors.ts";
import { syncPath } from "../journal/node-files.ts";

const fileName = "sequence";
const recordEveryMs = 1000;

/**
 * Guards against truncated recovery (R7): RocksDB drops what follows a damaged WAL record without a word,
 * votes and acknowledged entries too. Within a second of a synced write the database's sequence number as
 * of that write goes to a file beside it; a recovery that ends below it has lost what was promised. The
 * file is synced before it takes the place of the last one: of a new name for unsynced bytes, some file systems
 * leave neither after a power loss. Nobody waits for it, so it only ever lags.
 */
export class SequenceFile {
  readonly #path: string;
  readonly #clock: Clock;
  readonly #logger: Logger;
  #synced = 0;
  #recorded = 0;
  #timer: Cancel | undefined;
  #recording: Promise<void> = Promise.resolve();

  constructor(dir: string, clock: Clock, logger: Logger) {
    this.#path = join(dir, fileName);
    this.#clock = clock;
    this.#logger = logger;
  }

  /**
   * Compares what recovery found with what was recorded; a missing or torn file only warns.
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

  /** Notes the sequence number as of a synced write; the file follows within a second. */
  synced(sequence: number): void {
    this.#synced = sequence;
    this.#timer ??= this.#clock.after(recordEveryMs, () => {
      this.#timer = undefined;
      this.#recording = this.#recording.then(() => this.#record());
    });
  }

  /** Records the last synced sequence now and sets no more timers. */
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
      const next = `${this.#path}.new`;
      await writeFile(next, `${synced} ${synced}\n`);
      await syncPath(next);
      await rename(next, this.#path);
      await syncPath(dirname(this.#path));
      this.#recorded = synced;
    } catch (error) {
      // The guard lags then, which is safe; the data itself was synced.
      this.#logger.warn({ path: this.#path, error }, "the sequence file cannot be written");
    }
  }

  /** The number, written twice so that a torn file is known as such. */
  #read(): number | undefined {
    try {
      const [, first, second] = /^(\d+) (\d+)\n$/.exec(readFileSync(this.#path, "latin1")) ?? [];
      return first !== undefined && first === second ? Number(first) : undefined;
    } catch {
      return undefined;
    }
  }
}
