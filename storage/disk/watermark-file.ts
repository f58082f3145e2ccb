import { closeSync, constants, fdatasync, ftruncateSync, openSync, readFileSync, writeSync } from "node:fs";
import { dirname } from "node:path";
import { promisify } from "node:util";
import type { Cancel, Clock, Logger } from "#runtime";
import { syncPath } from "./file-system.ts";

const syncEveryMs = 1000;
/** The width of a number. Every safe integer fits with a leading zero, so the file keeps its length. */
const digits = 17;

/**
 * A file that states how far a log is synced, so that a lost end of that log is told from a torn one (R7).
 * It is overwritten after each sync of the log, before any write is acknowledged, and is therefore exact
 * after a crash of the process. No write waits for its own sync, so after a power failure it may lag by a
 * second. It is never ahead.
 *
 * The file has its decimal numbers twice, so that damage to it is detected.
 */
export class WatermarkFile {
  readonly path: string;
  readonly #clock: Clock;
  readonly #logger: Logger;
  #descriptor: number | undefined;
  #isEntrySynced = false;
  #isSyncQueued = false;
  #isFailing = false;
  #timer: Cancel | undefined;
  #syncing: Promise<void> = Promise.resolve();

  constructor(path: string, clock: Clock, logger: Logger) {
    this.path = path;
    this.#clock = clock;
    this.#logger = logger;
  }

  /** @returns the digits of each number, or undefined if the file is missing, empty or damaged */
  read(): readonly string[] | undefined {
    try {
      return /^(\d+(?: \d+)*) \1\n$/.exec(readFileSync(this.path, "latin1"))?.[1]?.split(" ");
    } catch {
      return undefined;
    }
  }

  /** Writes to the page cache, which takes microseconds. The file is synced within a second. */
  record(numbers: readonly number[]): void {
    const text = numbers.map((number) => `${number}`.padStart(digits, "0")).join(" ");
    try {
      const isFirst = this.#descriptor === undefined;
      this.#descriptor ??= openSync(this.path, constants.O_WRONLY | constants.O_CREAT);
      const bytes = writeSync(this.#descriptor, `${text} ${text}\n`, 0, "latin1");
      if (isFirst) ftruncateSync(this.#descriptor, bytes);
    } catch (error) {
      return this.#noteFailure(error);
    }
    this.#timer ??= this.#clock.after(syncEveryMs, () => this.#sync());
  }

  /** Makes the last numbers durable. */
  async close(): Promise<void> {
    if (this.#timer !== undefined) {
      this.#timer();
      this.#sync();
    }
    await this.#syncing;
    if (this.#descriptor !== undefined) closeSync(this.#descriptor);
    this.#descriptor = undefined;
  }

  #sync(): void {
    this.#timer = undefined;
    // On a slow disk, one waiting sync covers all later records.
    if (this.#isSyncQueued) return;
    this.#isSyncQueued = true;
    const sync = async (): Promise<void> => {
      this.#isSyncQueued = false;
      await promisify(fdatasync)(this.#descriptor as number);
      if (!this.#isEntrySynced) await syncPath(dirname(this.path));
      this.#isEntrySynced = true;
      this.#isFailing = false;
    };
    this.#syncing = this.#syncing.then(sync).catch((error: unknown) => this.#noteFailure(error));
  }

  /** The watermark now lags, which is safe: the log itself was synced. */
  #noteFailure(error: unknown): void {
    if (!this.#isFailing) this.#logger.warn({ path: this.path, error }, "a watermark cannot be written");
    this.#isFailing = true;
  }
}
