import { invariant } from "#runtime";
import type { JournalFile, JournalFiles } from "#storage";
import type { EventLoop } from "./event-loop.ts";

/**
 * A journal directory in memory. Syncs are asynchronous, may overlap and take `syncMs`. Reads and writes are
 * instant.
 */
export class PathFiles implements JournalFiles {
  /** Syncs requested since the start. */
  syncs = 0;
  readonly #loop: EventLoop;
  readonly #syncMs: number;
  readonly #files = new Map<string, JournalFile>();

  constructor(loop: EventLoop, syncMs: number) {
    this.#loop = loop;
    this.#syncMs = syncMs;
  }

  list(): readonly string[] {
    return [...this.#files.keys()];
  }

  open(name: string): JournalFile {
    const file = this.#files.get(name);
    invariant(file !== undefined, "only files that were found are opened");
    return file;
  }

  create(name: string, bytes: number, done: (file: JournalFile) => void): void {
    let content = Buffer.alloc(bytes);
    const file: JournalFile = {
      get bytes() {
        return content.length;
      },
      write: (written, position, wrote) => {
        const missing = position + written.length - content.length;
        if (missing > 0) content = Buffer.concat([content, Buffer.alloc(missing)]);
        content.set(written, position);
        wrote();
      },
      sync: (synced) => {
        this.syncs += 1;
        this.#loop.arrive(this.#syncMs, synced);
      },
      read: (position, length) => Buffer.from(content.subarray(position, position + length)),
    };
    this.#files.set(name, file);
    this.#loop.arrive(this.#syncMs, () => done(file));
  }

  rename(from: string, to: string, done: () => void): void {
    this.#files.set(to, this.open(from));
    this.#files.delete(from);
    this.#loop.arrive(this.#syncMs, done);
  }

  remove(name: string, done: () => void): void {
    this.#files.delete(name);
    this.#loop.arrive(this.#syncMs, done);
  }

  close(done: () => void): void {
    done();
  }
}
