import { type Clock, invariant } from "#runtime";
import type { Done } from "../contract/engine.ts";
import type { JournalFile, JournalFiles } from "../journal/files.ts";
import { InFlightCounter } from "../journal/in-flight.ts";
import type { MemoryDisk } from "./memory-disk.ts";
import { MemoryFile } from "./memory-folder.ts";

/**
 * A journal folder on a simulated disk, subject to the disk's faults. Syncs run concurrently, each with its
 * own delay, so they may complete out of order. After a crash of the disk, no callback runs.
 */
export class MemoryFiles implements JournalFiles {
  readonly #disk: MemoryDisk;
  readonly #clock: Clock | undefined;
  readonly #crashesAtOpen: number;
  readonly #inFlight: InFlightCounter = new InFlightCounter();

  /** @param clock - required if the disk's `syncDelayMs` can be above 0 */
  constructor(disk: MemoryDisk, clock?: Clock) {
    this.#disk = disk;
    this.#clock = clock;
    this.#crashesAtOpen = disk.crashes;
    for (const file of disk.folder.files.values()) file.sync(file.writes);
  }

  list(): readonly string[] {
    return [...this.#disk.folder.files.keys()];
  }

  open(name: string): JournalFile {
    const file = this.#disk.folder.files.get(name);
    invariant(file !== undefined, "the file to open does not exist");
    return this.#handle(file);
  }

  create(name: string, bytes: number, done: (file: JournalFile | undefined, error?: Error) => void): void {
    const { faults, freeBytes, folder } = this.#disk;
    const error = faults.failWrites ? ioError() : bytes > freeBytes ? noSpaceError() : undefined;
    if (error !== undefined) return done(undefined, error);
    const file = new MemoryFile(bytes);
    this.#change(
      () => folder.files.set(name, file),
      (error) => (error === undefined ? done(this.#handle(file)) : done(undefined, error)),
    );
  }

  rename(from: string, to: string, done: Done): void {
    const { files } = this.#disk.folder;
    this.#change(() => {
      const file = files.get(from);
      if (file !== undefined) files.set(to, file);
      files.delete(from);
    }, done);
  }

  remove(name: string, done: Done): void {
    this.#change(() => this.#disk.folder.files.delete(name), done);
  }

  close(done: () => void): void {
    this.#inFlight.whenIdle(done);
  }

  #handle(file: MemoryFile): JournalFile {
    return {
      get bytes() {
        return file.content.length;
      },
      write: (bytes, position, done) => {
        const missingBytes = position + bytes.length - file.content.length;
        if (this.#disk.faults.failWrites) return done(ioError());
        if (missingBytes > 0 && missingBytes > this.#disk.freeBytes) return done(noSpaceError());
        file.write(position, bytes);
        done();
      },
      sync: (done) => {
        const { writes } = file;
        this.#sync(() => file.sync(writes), done);
      },
      read: (position, length) => Buffer.from(file.content.subarray(position, position + length)),
    };
  }

  /** Changes directory entries, which becomes durable only with a sync of the folder. */
  #change(apply: () => void, done: Done): void {
    this.#sync(this.#disk.folder.change(apply), done);
  }

  #sync(apply: () => void, done: Done): void {
    const { faults } = this.#disk;
    const complete = this.#inFlight.track(() => {
      if (faults.failSyncs) return done(ioError());
      apply();
      done();
    });
    const delayMs = faults.syncDelayMs();
    if (!(delayMs > 0)) return complete();
    invariant(this.#clock !== undefined, "a disk with slow syncs needs a clock");
    if (delayMs === Number.POSITIVE_INFINITY) return;
    this.#clock.after(delayMs, () => {
      if (this.#disk.crashes === this.#crashesAtOpen) complete();
    });
  }
}

function ioError(): Error {
  return new Error("input/output error");
}

function noSpaceError(): Error {
  return new Error("no space left on device");
}
