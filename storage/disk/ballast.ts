import { execFile } from "node:child_process";
import { open, stat, statfs, unlink } from "node:fs/promises";
import { join, resolve } from "node:path";
import { promisify } from "node:util";
import type { Logger } from "#runtime";
import type { Batch, Engine } from "../engine.ts";
import { EngineWrapper } from "../engine-wrapper.ts";
import { memtableBudgetBytes } from "./free-space.ts";

const fileName = "ballast";
const defaultBytes = memtableBudgetBytes.tight;
const chunkBytes = 8 * 2 ** 20;
/** What `stat` counts a file's blocks in. */
const statBlockBytes = 512;
/** The ballast must stay small beside what is free, or it would bring about what it is for. */
const freeTimesMin = 16;

export interface BallastOptions {
  readonly logger: Logger;
  /** Size of the file; 64 MiB by default. */
  readonly bytes?: number;
}

/** - `present`: was there already. - `skipped`: the disk has too little free for it. */
export type BallastOutcome = "created" | "present" | "skipped";

/**
 * Gives the ballast's room back where less than that is free: a node that a full disk has ended can start, give its
 * leaderships away and take deletes (R36). To be called before the engine is opened.
 * @returns whether it did
 */
export async function spendBallast(dir: string, options: BallastOptions): Promise<boolean> {
  const { logger, bytes: bytesMin = defaultBytes } = options;
  const path = join(dir, fileName);
  const bytes = await sizeOf(path);
  const { bavail, bsize } = await statfs(dir);
  const freeBytes = bavail * bsize;
  if (bytes === 0 || freeBytes >= Math.max(bytes, bytesMin)) return false;
  await unlink(path);
  logger.warn(
    { path, bytes, freeBytes },
    "the disk is full: the ballast file was deleted, so that this node can start",
  );
  return true;
}

/**
 * Keeps a file of real blocks in the data directory (R36), to be given up when the disk is full beyond what the
 * engine needs to delete anything.
 * @throws the file system's error where the disk cannot be written
 */
export async function createBallast(dir: string, options: BallastOptions): Promise<BallastOutcome> {
  const { logger, bytes = defaultBytes } = options;
  const path = join(dir, fileName);
  const presentBytes = await sizeOf(path);
  if (presentBytes >= bytes) return "present";
  const { bavail, bsize } = await statfs(dir);
  if (bavail * bsize < bytes * freeTimesMin) {
    logger.warn({ path, bytes, freeBytes: bavail * bsize }, "too little free space to keep a ballast file");
    return "skipped";
  }
  if (!(await reserveBlocks(path, bytes))) await writeBlocks(path, presentBytes, bytes);
  return "created";
}

/**
 * Has the ballast grow before an opening could need more room than it frees: that writes what RocksDB had in memory.
 * Step by step, as nodes of tests and trials never write so much.
 */
export class BallastedEngine extends EngineWrapper {
  readonly #dir: string;
  readonly #logger: Logger;
  #writtenBytes = 0;
  #ballastBytes = defaultBytes;
  #growing: Promise<unknown> = Promise.resolve();

  constructor(engine: Engine, dir: string, logger: Logger) {
    super(engine);
    this.#dir = dir;
    this.#logger = logger;
  }

  override write(batch: Batch, options: { readonly sync: boolean }, done: (error?: Error) => void): void {
    this.#writtenBytes += batch.bytes;
    while (this.#ballastBytes < Math.min(2 * this.#writtenBytes, memtableBudgetBytes.roomy)) this.#double();
    this.inner.write(batch, options, done);
  }

  override async close(): Promise<void> {
    await Promise.all([this.inner.close(), this.#growing]);
  }

  #double(): void {
    this.#ballastBytes *= 2;
    const options = { logger: this.#logger, bytes: this.#ballastBytes };
    this.#growing = this.#growing
      .then(() => createBallast(this.#dir, options))
      .catch((error: unknown) => this.#logger.warn({ error }, "the ballast file could not be enlarged"));
  }
}

/**
 * Has the file system set blocks aside without writing them: the ballast grows while a node is busiest, and the
 * journal's syncs would wait behind its own. Node has no call for it; util-linux and BusyBox have the command.
 * @returns false where there is no such command, or the file system gave no blocks
 */
async function reserveBlocks(path: string, bytes: number): Promise<boolean> {
  try {
    await promisify(execFile)("fallocate", ["-l", String(bytes), resolve(path)]);
    return (await stat(path)).blocks * statBlockBytes >= bytes;
  } catch {
    return false;
  }
}

/** Writes every block, as a hole in a sparse file would free nothing; synced, or the blocks may not exist yet. */
async function writeBlocks(path: string, from: number, to: number): Promise<void> {
  const file = await open(path, "a");
  try {
    // Whatever a reservation that failed has left.
    await file.truncate(from);
    const chunk = Buffer.alloc(Math.min(chunkBytes, to - from), 0xa5);
    for (let at = from; at < to; at += chunk.length) {
      await file.write(chunk, 0, Math.min(chunk.length, to - at));
      // Piece by piece: the journal's syncs wait behind these.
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
