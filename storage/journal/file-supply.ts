import type { Random } from "#runtime";
import type { JournalLimits } from "../limits/journal.ts";
import type { JournalFile, JournalFiles } from "./files.ts";
import { InFlight } from "./in-flight.ts";
import { type FileId, fileName } from "./records.ts";

/** A file that is no longer needed and can be reused. */
export interface FreeFile {
  readonly name: string;
  readonly file: JournalFile;
}

/** An empty, synced file. */
export interface ReadyFile {
  readonly id: FileId;
  readonly file: JournalFile;
}

interface SupplyOptions {
  readonly files: JournalFiles;
  readonly random: Random;
  readonly limits: JournalLimits;
}

interface SupplyUser {
  /** The number that follows the journal's newest file. */
  readonly nextNumber: () => number;
  /** A preparation has ended, so `take` may have a different result. */
  readonly onPrepared: () => void;
  readonly onError: (error: Error) => void;
}

/** The first file is smaller than a full one by this factor. Each later file is four times larger. */
const firstFileShare = 16;

/** Prepares the journal's next file in advance, by reusing a free file or creating one. */
export class FileSupply {
  readonly #options: SupplyOptions;
  readonly #free: FreeFile[];
  readonly #user: SupplyUser;
  #next: ReadyFile | undefined;
  #preparing = false;
  /** The calls that wait for the preparation in flight. */
  readonly #waiting: (() => void)[] = [];
  /** Preparing the next file failed, typically on a full disk. It is retried only when the file is needed. */
  #prepareFailed = false;
  /** True while a record waits for `#next`. */
  #isNeeded = false;
  #filesStarted = 0;
  #stopped = false;

  constructor(options: SupplyOptions, free: FreeFile[], user: SupplyUser) {
    this.#options = options;
    this.#free = free;
    this.#user = user;
  }

  add(free: FreeFile): void {
    this.#free.push(free);
  }

  /** Returns the next file, or undefined if it is not ready yet. Failing to prepare it is then an error. */
  take(): ReadyFile | undefined {
    this.#isNeeded = true;
    this.prepare();
    const next = this.#next;
    if (next === undefined) return undefined;
    this.#isNeeded = false;
    this.#next = undefined;
    return next;
  }

  prepare(): void {
    if (this.#preparing || this.#next !== undefined || (this.#prepareFailed && !this.#isNeeded)) return;
    const { files, limits } = this.#options;
    const bytes = this.#bytesOfFile(this.#filesStarted);
    const id = this.#begin();
    const ready = (file: JournalFile | undefined, error?: Error): void => {
      this.#prepareFailed = file === undefined;
      if (file !== undefined) this.#next = { id, file };
      if (error !== undefined && this.#isNeeded) this.#user.onError(error);
      this.#end();
    };
    this.#filesStarted += 1;
    // A file that has grown beyond the normal size is not reused.
    const reusable = this.#free.findIndex(
      ({ file }) => file.bytes >= bytes && file.bytes <= limits.fileBytes,
    );
    const [reused] = reusable < 0 ? [] : this.#free.splice(reusable, 1);
    // One spare file is enough; delete the others.
    this.removeFree(() => {});
    if (reused === undefined) files.create(fileName(id), bytes, ready);
    else
      files.rename(reused.name, fileName(id), (error) =>
        ready(error === undefined ? reused.file : undefined, error),
      );
  }

  /** Prepares the file with this number, and reports whether it is ready or already taken. */
  whenPrepared(number: number, done: (exists: boolean) => void): void {
    if (number < this.#user.nextNumber()) return done(true);
    this.prepare();
    if (this.#preparing) this.#waiting.push(() => this.whenPrepared(number, done));
    else done(this.#next !== undefined);
  }

  /**
   * Makes the next file one of the smallest size, after which files grow again. A file that was already
   * prepared is given up only once the small one exists, so that a full disk cannot leave the journal without
   * either.
   */
  prepareSmall(done: (isReady: boolean) => void): void {
    if (this.#preparing) {
      this.#waiting.push(() => this.prepareSmall(done));
      return;
    }
    const id = this.#begin();
    this.#options.files.create(fileName(id), this.#bytesOfFile(0), (file) => {
      // The journal may have taken the prepared file meanwhile, which has the same number.
      const isReady = file !== undefined && id.number === this.#user.nextNumber();
      const unused = isReady ? this.#next : file && { id, file };
      if (unused !== undefined) this.add({ name: fileName(unused.id), file: unused.file });
      if (isReady) {
        this.#next = { id, file };
        this.#filesStarted = 1;
      }
      if (!this.#stopped) done(isReady);
      this.#end();
    });
  }

  removeFree(done: () => void): void {
    const removals = new InFlight();
    for (const { name } of this.#free.splice(0)) {
      const removed = removals.track((error?: Error) => error && this.#user.onError(error));
      this.#options.files.remove(name, removed);
    }
    removals.whenIdle(done);
  }

  /** No preparation starts or is reported afterwards. */
  stop(): void {
    this.#stopped = true;
  }

  #bytesOfFile(started: number): number {
    return Math.ceil(this.#options.limits.fileBytes / Math.max(1, firstFileShare / 4 ** started));
  }

  #begin(): FileId {
    this.#preparing = true;
    return { number: this.#user.nextNumber(), salt: this.#options.random.below(2 ** 32) };
  }

  #end(): void {
    this.#preparing = false;
    if (this.#stopped) return;
    this.#user.onPrepared();
    for (const run of this.#waiting.splice(0)) run();
  }
}
