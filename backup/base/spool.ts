import { linesOf } from "#proto/responses";
import type { TextLine } from "#runtime/text";
import { BackupError } from "./errors.ts";
import type { TemporaryFile, TemporaryFiles } from "./files.ts";

/** Characters kept in memory. A smaller input needs no temporary file. */
const memoryLengthMax = 8 * 2 ** 20;

/** Buffers the lines of a stream, so that all of them can be checked before the first one is used. */
export class Spool {
  #recent: TextLine[] = [];
  #recentLength = 0;
  #file: TemporaryFile | undefined;
  readonly #files: TemporaryFiles;
  readonly #alternative: string;

  /** @param alternative - ends the advice in the error for a full directory */
  constructor(files: TemporaryFiles, alternative = ", or pass --stream") {
    this.#files = files;
    this.#alternative = alternative;
  }

  /** @throws BackupError if the temporary directory has no space */
  async add(lines: readonly TextLine[]): Promise<void> {
    for (const line of lines) {
      this.#recent.push(line);
      this.#recentLength += line.text.length;
    }
    if (this.#recentLength >= memoryLengthMax) await this.flush();
  }

  /**
   * Moves the lines that are in memory to the file.
   * @throws BackupError as `add` does
   */
  async flush(): Promise<void> {
    try {
      this.#file ??= await this.#files.open();
      await this.#file.append(this.#recent.map(({ number, text }) => `${number} ${text}\n`).join(""));
    } catch (error) {
      const why = error instanceof Error ? error.message : String(error);
      throw new BackupError(
        "failed",
        `cannot buffer the input in ${this.#files.location} (${why}): set TMPDIR to a directory with space${this.#alternative}`,
      );
    }
    this.#recent = [];
    this.#recentLength = 0;
  }

  /** All lines added so far, in order. */
  async *lines(): AsyncIterable<readonly TextLine[]> {
    if (this.#file !== undefined) {
      for await (const lines of linesOf(this.#file.chunks())) {
        yield lines.map((line) => ({
          number: Number.parseInt(line, 10),
          text: line.slice(line.indexOf(" ") + 1),
        }));
      }
    }
    yield this.#recent;
  }

  /** Discards the lines and frees the file. The spool can be used again. */
  async clear(): Promise<void> {
    await this.#file?.close();
    this.#file = undefined;
    this.#recent = [];
    this.#recentLength = 0;
  }
}
