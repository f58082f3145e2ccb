import { close, fdatasync, fstatSync, openSync, readSync, write, writevSync } from "node:fs";
import { mkdir, open, readdir, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import type { Done } from "../contract/engine.ts";
import { syncPath } from "../disk/file-system.ts";
import { readTwice } from "../disk/read-twice.ts";
import type { JournalFile, JournalFiles } from "./files.ts";
import { InFlightCounter } from "./in-flight.ts";

/** The suffix of a file that is being created. The file is renamed once it is complete. */
const tempSuffix = ".new";
/**
 * Writes up to this size are synchronous. Writing to the page cache is cheaper than a hand-off to the thread
 * pool, and the sync can start without waiting for the event loop, which under load is about half of a
 * write's latency.
 */
const directBytesMax = 64 * 1024;
/** The page size of the page cache, and the block size of common file systems. */
const pageBytes = 4096;
/**
 * Kept small because Linux caches a file in folios as large as its writes, and each later write and sync
 * walks a whole folio.
 */
const zeros: Buffer = Buffer.alloc(64 * 1024);

/**
 * Opens the journal folder, creating it if necessary. Existing files are synced first, because a crashed
 * process may have left data that is visible but not yet durable.
 */
export async function openJournalFiles(dir: string): Promise<JournalFiles> {
  await mkdir(dir, { recursive: true });
  const names: string[] = [];
  for (const name of await readdir(dir)) {
    if (name.endsWith(tempSuffix)) await rm(join(dir, name));
    else {
      await syncPath(join(dir, name));
      names.push(name);
    }
  }
  await syncPath(dir);
  return new NodeFiles(dir, names);
}

class NodeFiles implements JournalFiles {
  readonly #dir: string;
  readonly #names: readonly string[];
  readonly #inFlight: InFlightCounter = new InFlightCounter();
  readonly #files: Map<string, NodeFile> = new Map();

  constructor(dir: string, names: readonly string[]) {
    this.#dir = dir;
    this.#names = names;
  }

  list(): readonly string[] {
    return this.#names;
  }

  open(name: string): JournalFile {
    const file = new NodeFile(this.#dir, name, this.#inFlight);
    this.#files.set(name, file);
    return file;
  }

  create(name: string, bytes: number, done: (file: JournalFile | undefined, error?: Error) => void): void {
    const tracked = this.#inFlight.track(done);
    this.#fill(name, bytes).then(
      () => tracked(this.open(name)),
      (error: Error) => tracked(undefined, error),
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
      // The blocks are freed only when the file is closed.
      this.#files.get(name)?.close(() => {});
      this.#files.delete(name);
      done(error);
    });
  }

  close(done: () => void): void {
    // Wait for I/O in flight: descriptor numbers are reused, so it could otherwise reach another file.
    this.#inFlight.whenIdle(() => {
      const all = new InFlightCounter();
      for (const file of this.#files.values()) file.close(all.track(() => {}));
      all.whenIdle(done);
    });
  }

  /** Writes real zeros, because the first sync of a reserved block costs as much as that of a new one. */
  async #fill(name: string, bytes: number): Promise<void> {
    const path = join(this.#dir, name);
    try {
      const file = await open(`${path}${tempSuffix}`, "wx");
      try {
        for (let at = 0; at < bytes;) {
          at += (await file.write(zeros, 0, Math.min(zeros.length, bytes - at), at)).bytesWritten;
        }
        await file.sync();
      } finally {
        await file.close();
      }
    } catch (error) {
      // On a full disk, a partial file would waste space that other writes need.
      await rm(`${path}${tempSuffix}`, { force: true });
      throw error;
    }
    await rename(`${path}${tempSuffix}`, path);
    await syncPath(this.#dir);
  }

  #settle(change: Promise<void>, done: Done): void {
    const tracked = this.#inFlight.track(done);
    change.then(
      () => tracked(),
      (error: Error) => tracked(error),
    );
  }
}

class NodeFile implements JournalFile {
  #bytes: number;
  /** Errors name the folder, because a file is renamed when it is reused. */
  readonly #dir: string;
  readonly #descriptor: number;
  readonly #inFlight: InFlightCounter;

  constructor(dir: string, name: string, inFlight: InFlightCounter) {
    this.#dir = dir;
    this.#descriptor = openSync(join(dir, name), "r+");
    this.#bytes = fstatSync(this.#descriptor).size;
    this.#inFlight = inFlight;
  }

  get bytes(): number {
    return this.#bytes;
  }

  write(bytes: Uint8Array, position: number, done: Done): void {
    this.#bytes = Math.max(this.#bytes, position + bytes.length);
    let at = 0;
    if (bytes.length <= directBytesMax) {
      try {
        at = writevSync(this.#descriptor, [bytes, this.#pagePadding(position + bytes.length)], position);
      } catch (error) {
        return done(error as Error);
      }
    }
    if (at >= bytes.length) done();
    else this.#writeFrom(at, bytes, position, this.#inFlight.track(done));
  }

  /**
   * Zeros that pad a write to the end of its page. Before a partial write to an uncached page the kernel
   * reads the page, which would block the main thread. Writes in the thread pool are not padded: their zeros
   * could overwrite a later record that was written first.
   */
  #pagePadding(end: number): Uint8Array {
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
    const tracked = this.#inFlight.track(done);
    fdatasync(this.#descriptor, (error) => (error === null ? tracked() : tracked(error)));
  }

  read(position: number, length: number): Uint8Array {
    const bytes = Buffer.allocUnsafeSlow(length);
    // A read that meets a bad sector returns the bytes before it. Only the next one reports the error.
    let at = 0;
    while (at < length) {
      const count = readTwice(this.#dir, () =>
        readSync(this.#descriptor, bytes, at, length - at, position + at),
      );
      if (count === 0) break;
      at += count;
    }
    return bytes.subarray(0, at);
  }

  close(done: () => void): void {
    close(this.#descriptor, () => done());
  }
}
