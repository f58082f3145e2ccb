import { execFile } from "node:child_process";
import { open, stat, truncate, unlink } from "node:fs/promises";
import { join, resolve } from "node:path";
import { promisify } from "node:util";
import type { Logger } from "#runtime";
import { memtableBudgetBytes } from "../limits/free-space.ts";
import { planMemory, writeBuffersMax } from "../limits/memory-plan.ts";
import { spaceOf } from "./file-system.ts";

const fileName = "ballast";
const defaultBytes = memtableBudgetBytes.small;
const chunkBytes = 8 * 2 ** 20;
/** The unit of the block count that `stat` reports. */
const statBlockBytes = 512;
/** Free space must be this many times the ballast, or the ballast itself could fill the disk. */
const freeTimesMin = 16;

interface BallastOptions {
  readonly logger: Logger;
  /** Size of the file; 64 MiB by default. */
  readonly bytes?: number;
}

/**
 * - `present`: the file already existed.
 * - `skipped`: the disk has too little free space.
 */
type BallastOutcome = "created" | "present" | "skipped";

/**
 * Deletes the ballast file if less than its size is free, so that a node that a full disk has stopped can
 * start, transfer its leaderships and accept deletes (R36). Call it before opening the engine.
 * @returns true if the file was deleted
 */
export async function releaseBallast(dir: string, options: BallastOptions): Promise<boolean> {
  const { logger, bytes: bytesMin = defaultBytes } = options;
  const path = join(dir, fileName);
  const bytes = await sizeOf(path);
  const { freeBytes } = spaceOf(dir);
  if (bytes === 0 || freeBytes >= Math.max(bytes, bytesMin)) return false;
  await unlink(path);
  logger.warn(
    { path, bytes, freeBytes },
    "the disk is full: the ballast file was deleted, so that this node can start",
  );
  return true;
}

/**
 * Creates or enlarges the ballast, a file of allocated blocks in the data directory (R36). Deleting it frees
 * the space that the engine needs to delete data on a full disk.
 * @throws the file system's error if the disk cannot be written
 */
export async function createBallast(dir: string, options: BallastOptions): Promise<BallastOutcome> {
  const { logger, bytes = defaultBytes } = options;
  const path = join(dir, fileName);
  const presentBytes = await sizeOf(path);
  if (presentBytes >= bytes) return "present";
  const { freeBytes } = spaceOf(dir);
  if (freeBytes < bytes * freeTimesMin) {
    logger.warn({ path, bytes, freeBytes }, "too little free space to keep a ballast file");
    return "skipped";
  }
  if (!(await reserveBlocks(path, bytes))) await writeBlocks(path, presentBytes, bytes);
  return "created";
}

/**
 * Grows the ballast with the bytes written. Opening RocksDB flushes the memtables of the previous run, and
 * the ballast must free enough space for that. It grows in steps because test and trial nodes never write
 * that much. A flush empties the memtables, so the ballast then shrinks to what the writes since its start
 * require.
 */
export class Ballast {
  readonly #dir: string;
  readonly #logger: Logger;
  readonly #bytesMax: number;
  #bytes = defaultBytes;
  #resizing: Promise<unknown> = Promise.resolve();

  /** @param memoryBytes - the node's memory budget, which limits its write buffers */
  constructor(dir: string, logger: Logger, memoryBytes?: number) {
    const buffersBytes = writeBuffersMax * planMemory(memoryBytes).writeBufferBytes;
    this.#bytesMax = Math.max(memtableBudgetBytes.large, buffersBytes);
    this.#dir = dir;
    this.#logger = logger;
  }

  /** @param unflushedBytes - the bytes written since the start of the last completed flush */
  grow(unflushedBytes: number): void {
    if (!this.#double(unflushedBytes)) return;
    const options = { logger: this.#logger, bytes: this.#bytes };
    this.#resize(() => createBallast(this.#dir, options));
  }

  /** Call it after a flush. */
  shrink(unflushedBytes: number, done: () => void): void {
    this.#bytes = defaultBytes;
    this.#double(unflushedBytes);
    const path = join(this.#dir, fileName);
    const bytes = this.#bytes;
    // Extending a file by `truncate` would allocate no blocks.
    this.#resize(async () => (await sizeOf(path)) > bytes && truncate(path, bytes));
    void this.#resizing.then(() => done());
  }

  /** Waits for the changes in flight. */
  async close(): Promise<void> {
    await this.#resizing;
  }

  /**
   * Doubles the target size until it suffices.
   * @returns whether it changed
   */
  #double(unflushedBytes: number): boolean {
    const before = this.#bytes;
    while (this.#bytes < Math.min(2 * unflushedBytes, this.#bytesMax)) this.#bytes *= 2;
    return this.#bytes > before;
  }

  #resize(change: () => Promise<unknown>): void {
    this.#resizing = this.#resizing
      .then(change)
      .catch((error: unknown) => this.#logger.warn({ error }, "the ballast file could not be resized"));
  }
}

/**
 * Allocates blocks without writing them. The ballast grows while a node is busiest, and journal syncs would
 * queue behind its writes. Node has no API for this, so it runs `fallocate` from util-linux or BusyBox.
 * @returns false if the command is missing or the file system allocated no blocks
 */
async function reserveBlocks(path: string, bytes: number): Promise<boolean> {
  try {
    await promisify(execFile)("fallocate", ["-l", String(bytes), resolve(path)]);
    return (await stat(path)).blocks * statBlockBytes >= bytes;
  } catch {
    return false;
  }
}

/** Writes and syncs every block: a hole frees nothing, and an unsynced block may not be allocated yet. */
async function writeBlocks(path: string, from: number, to: number): Promise<void> {
  const file = await open(path, "a");
  try {
    // Remove whatever a failed allocation left.
    await file.truncate(from);
    const chunk = Buffer.alloc(Math.min(chunkBytes, to - from), 0xa5);
    for (let at = from; at < to; at += chunk.length) {
      await file.write(chunk, 0, Math.min(chunk.length, to - at));
      // Sync each chunk, because journal syncs queue behind these writes.
      await file.sync();
    }
  } finally {
    await file.close();
  }
}

async function sizeOf(path: string): Promise<number> {
  try {
    return (await stat(path)).size;
  } catch {
    return 0;
  }
}
