import { type FileHandle, mkdtemp, open, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TextLine } from "#runtime";
import { linesOf } from "../../api/lines.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";

/** Characters kept in memory. A smaller input needs no temporary file. */
const memoryLengthMax = 8 * 2 ** 20;
const chunkBytes = 2 ** 15;

/** Buffers the lines of a stream, so that all of them can be checked before the first one is used. */
export class Spool {
  #recent: TextLine[] = [];
  #recentLength = 0;
  #file: FileHandle | undefined;
  readonly #alternative: string;

  /** @param alternative - ends the advice in the error for a full directory */
  constructor(alternative = ", or pass --stream") {
    this.#alternative = alternative;
  }

  /** @throws CommandError if the temporary directory has no space */
  async add(lines: readonly TextLine[]): Promise<void> {
    for (const line of lines) {
      this.#recent.push(line);
      this.#recentLength += line.text.length;
    }
    if (this.#recentLength >= memoryLengthMax) await this.flush();
  }

  /** Moves the lines that are in memory to the file. @throws CommandError as `add` does */
  async flush(): Promise<void> {
    try {
      this.#file ??= await anonymousFile();
      await this.#file.appendFile(this.#recent.map(({ number, text }) => `${number} ${text}\n`).join(""));
    } catch (error) {
      const why = error instanceof Error ? error.message : String(error);
      throw new CommandError(
        exitCodes.failed,
        `cannot buffer the input in ${tmpdir()} (${why}): set TMPDIR to a directory with space${this.#alternative}`,
      );
    }
    this.#recent = [];
    this.#recentLength = 0;
  }

  /** All lines added so far, in order. */
  async *lines(): AsyncIterable<readonly TextLine[]> {
    if (this.#file !== undefined) {
      for await (const lines of linesOf(chunksOf(this.#file))) {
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

/** The file is unlinked at once, so that no copy of the data is left even if the process is killed. */
async function anonymousFile(): Promise<FileHandle> {
  const folder = await mkdtemp(join(tmpdir(), "kvorum-input-"));
  try {
    return await open(join(folder, "lines"), "a+", 0o600);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

async function* chunksOf(file: FileHandle): AsyncIterable<Uint8Array> {
  for (let position = 0; ; ) {
    const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(chunkBytes), 0, chunkBytes, position);
    if (bytesRead === 0) return;
    position += bytesRead;
    yield buffer.subarray(0, bytesRead);
  }
}
