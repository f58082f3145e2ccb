import { type Clock, invariant } from "#runtime";
import type { Done, JournalFile, JournalFiles } from "../journal/files.ts";
import { UnderWay } from "../journal/in-flight.ts";
import type { MemoryDisk } from "./memory-disk.ts";
import { MemoryFile } from "./memory-folder.ts";

/**
 * A journal's folder on a simulated disk, with the disk's faults. Syncs run side by side, each for as long as the disk
 * says, so that a later one may be done first. A crash of the disk leaves it dead: no callback runs.
 */
export class MemoryFiles implements JournalFiles {
  readonly #disk: MemoryDisk;
  readonly #clock: Clock | undefined;
  readonly #life: number;
  readonly #underWay: UnderWay = new UnderWay();

  /** @param clock - needed where the disk's `syncDelayMs` is ever above 0 */
  constructor(disk: MemoryDisk, clock?: Clock) {
    this.#disk = disk;
    this.#clock = clock;
    this.#life = disk.crashes;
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
    const error = faults.failWrites ? broken() : bytes > freeBytes ? full() : undefined;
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
    this.#underWay.whenIdle(done);
  }

  #handle(file: MemoryFile): JournalFile {
    return {
      get bytes() {
        return file.content.length;
      },
      write: (bytes, position, done) => {
        const missingBytes = position + bytes.length - file.content.length;
        if (this.#disk.faults.failWrites) return done(broken());
        if (missingBytes > 0 && missingBytes > this.#disk.freeBytes) return done(full());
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

  /** Changes names, which is durable only after a sync of the folder. */
  #change(apply: () => void, done: Done): void {
    this.#sync(this.#disk.folder.change(apply), done);
  }

  #sync(apply: () => void, done: Done): void {
    const { faults } = this.#disk;
    const complete = this.#underWay.until(() => {
      if (faults.failSyncs) return done(broken());
      apply();
      done();
    });
    const delayMs = faults.syncDelayMs();
    if (!(delayMs > 0)) return complete();
    invariant(this.#clock !== undefined, "a disk with slow syncs needs a clock");
    if (delayMs === Number.POSITIVE_INFINITY) return;
    this.#clock.after(delayMs, () => {
      if (this.#disk.crashes === this.#life) complete();
    });
  }
}

function broken(): Error {
  return new Error("input/output error");
}

function full(): Error {
  return new Error("no space left on device");
}
