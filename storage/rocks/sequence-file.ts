import { join } from "node:path";
import type { Clock, Logger } from "#runtime";
import { truncatedRecovery } from "../contract/errors.ts";
import { WatermarkFile } from "../disk/watermark-file.ts";

const fileName = "sequence";

/** Where a recovery has ended. */
export interface RecoveredEnd {
  /** RocksDB's own number. A compaction stores it in the MANIFEST, so it can survive the loss of the WAL. */
  readonly latest: number;
  /** The number in the last link of the write chain, or 0. */
  readonly linked: number;
}

/**
 * Detects a truncated recovery (R7). RocksDB silently drops everything after a damaged WAL record, including
 * votes and acknowledged entries. The number in the last synced write's link is saved in a file next to the
 * database. A recovery that ends below that number has lost acknowledged data.
 */
export class SequenceFile {
  readonly #file: WatermarkFile;
  readonly #logger: Logger;

  constructor(dir: string, clock: Clock, logger: Logger) {
    this.#file = new WatermarkFile(join(dir, fileName), clock, logger);
    this.#logger = logger;
  }

  /**
   * Compares the end of the recovery with the recorded number. A missing or torn file only causes a warning.
   * @throws StorageError `truncated_recovery`
   */
  check({ latest, linked }: RecoveredEnd): void {
    const [digits] = this.#file.read() ?? [];
    if (digits === undefined) {
      if (latest > 0) {
        this.#logger.warn(
          { path: this.#file.path, recovered: latest },
          "no readable sequence file: a truncated recovery would go unnoticed",
        );
      }
      return;
    }
    // Releases up to 0.8.0 write no leading zeros, and add no links.
    const recovered = digits.startsWith("0") ? linked : latest;
    const recorded = Number(digits);
    if (recovered < recorded) {
      throw truncatedRecovery(
        `recovery ended at sequence ${recovered}, but everything up to ${recorded} was synced`,
      );
    }
  }

  /** Records the number in the link of a synced write. It must precede the write's callback. */
  synced(linked: number): void {
    this.#file.record([linked]);
  }

  close(): Promise<void> {
    return this.#file.close();
  }
}
