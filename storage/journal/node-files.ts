import { close, fdatasync, fstatSync, openSync, readSync, write, writevSync } from "node:fs";
import { mkdir, open, readdir, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import type { Done, JournalFile, JournalFiles } from "./files.ts";
import { UnderWay } from "./in-flight.ts";

/** Of a file that is being made: it gets its name when it is whole. */
const unfinished = ".new";
/**
 * Up to here a write into the page cache costs less than to hand it to the thread pool, and the sync behind it need not
 * wait for the event loop to come round: with a busy one, half the time of a write.
 */
const directBytesMax = 64 * 1024;
/** Of the page cache, and a block of the usual file systems. */
const pageBytes = 4096;
/** Linux caches a file in pieces as large as they were written, and each write and sync walks through a whole one. */
const zeros: Buffer = Buffer.alloc(64 * 1024);

/**
 * Opens the folder of a journal, making it where it is missing. What is there is synced first: a process that died may
 * have left more to see than the disk has.
 */
export async function openJournalFiles(dir: string): Promise<JournalFiles> {
  await mkdir(dir, { recursive: true });
  const names: string[] = [];
  for (const name of await readdir(dir)) {
    if (name.endsWith(unfinished)) await rm(join(dir, name));
    else {
      await syncPath(join(dir, name));
      names.push(name);
    }
  }
  await syncPath(dir);
  return new NodeFiles(dir, names);
}

/** Syncs a file, or the names in a folder. */
export async function syncPath(path: string): Promise<void> {
  const file = await open(path, "r");
  try {
    await file.sync();
  } finally {
    await file.close();
  }
}

class NodeFiles implements JournalFiles {
  readonly #dir: string;
  readonly #names: readonly string[];
  readonly #underWay: UnderWay = new UnderWay();
  readonly #files: Map<string, NodeFile> = new Map();

  constructor(dir: string, names: readonly string[]) {
    this.#dir = dir;
    this.#names = names;
  }

  list(): readonly string[] {
    return this.#names;
  }

  open(name: string): JournalFile {
    const file = new NodeFile(openSync(join(this.#dir, name), "r+"), this.#underWay);
    this.#files.set(name, file);
    return file;
  }

  create(name: string, bytes: number, done: (file: JournalFile | undefined, error?: Error) => void): void {
    const told = this.#underWay.until(done);
    this.#fill(name, bytes).then(
      () => told(this.open(name)),
      (error: Error) => told(undefined, error),
    );
  }

  rename(from: string, to: string, done: Done): void {
    const change = rename(join(this.#dir, from), join(this.#dir, to)).then(() => syncPath(this.#dir));
    this.#settle(change, (error) => {
      const file = this.#files.get(from);
      if (file !== undefined && error === undefined) this.#files.set(to, file);
      this.#files.delete(from);
      done(error);
    });
  }

  remove(name: string, done: Done): void {
    this.#settle(rm(join(this.#dir, name)), (error) => {
      // The disk keeps the blocks until then.
      this.#files.get(name)?.close(() => {});
      this.#files.delete(name);
      done(error);
    });
  }

  close(done: () => void): void {
    // Numbers of closed descriptors are given out again, and what is under way would reach another file.
    this.#underWay.whenIdle(() => {
      const all = new UnderWay();
      for (const file of this.#files.values()) file.close(all.until(() => {}));
      all.whenIdle(done);
    });
  }

  /** Written zeros: blocks that are only reserved cost as much at the first sync as new ones. */
  async #fill(name: string, bytes: number): Promise<void> {
    const path = join(this.#dir, name);
    try {
      const file = await open(`${path}${unfinished}`, "wx");
      try {
        for (let at = 0; at < bytes; ) {
          at += (await file.write(zeros, 0, Math.min(zeros.length, bytes - at), at)).bytesWritten;
        }
        await file.sync();
      } finally {
        await file.close();
      }
    } catch (error) {
      // On a full disk half a file is in the way of everybody.
      await rm(`${path}${unfinished}`, { force: true });
      throw error;
    }
    await rename(`${path}${unfinished}`, path);
    await syncPath(this.#dir);
  }

  #settle(change: Promise<void>, done: Done): void {
    const told = this.#underWay.until(done);
    change.then(
      () => told(),
      (error: Error) => told(error),
    );
  }
}

class NodeFile implements JournalFile {
  #bytes: number;
  readonly #descriptor: number;
  readonly #underWay: UnderWay;

  constructor(descriptor: number, underWay: UnderWay) {
    this.#bytes = fstatSync(descriptor).size;
    this.#descriptor = descriptor;
    this.#underWay = underWay;
  }

  get bytes(): number {
    return this.#bytes;
  }

  write(bytes: Uint8Array, position: number, done: Done): void {
    this.#bytes = Math.max(this.#bytes, position + bytes.length);
    let at = 0;
    if (bytes.length <= directBytesMax) {
      try {
        at = writevSync(this.#descriptor, [bytes, this.#restOfPage(position + bytes.length)], position);
      } catch (error) {
        return done(error as Error);
      }
    }
    if (at >= bytes.length) done();
    else this.#writeFrom(at, bytes, position, this.#underWay.until(done));
  }

  /**
   * To write a part of a page that it has not cached, the kernel reads it first, and this thread would wait for the disk.
   * Not for writes in the thread pool: their zeros could land on a later record that has overtaken them.
   */
  #restOfPage(end: number): Uint8Array {
    return zeros.subarray(0, Math.min(this.#bytes, Math.ceil(end / pageBytes) * pageBytes) - end);
  }

  #writeFrom(at: number, bytes: Uint8Array, position: number, done: Done): void {
    write(this.#descriptor, bytes, at, bytes.length - at, position + at, (error, written) => {
      if (error !== null) done(error);
      else if (at + written < bytes.length) this.#writeFrom(at + written, bytes, position, done);
      else done();
    });
  }

  sync(done: Done): void {
    const told = this.#underWay.until(done);
    fdatasync(this.#descriptor, (error) => (error === null ? told() : told(error)));
  }

  read(position: number, length: number): Uint8Array {
    const bytes = Buffer.allocUnsafeSlow(length);
    return bytes.subarray(0, readSync(this.#descriptor, bytes, 0, length, position));
  }

  close(done: () => void): void {
    close(this.#descriptor, () => done());
  }
}
