import type { Random } from "#runtime";
import type { JournalLimits } from "../limits/journal.ts";
import type { JournalFile, JournalFiles } from "./files.ts";
import { InFlightCounter } from "./in-flight.ts";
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

/** Receives the number of a prepared file, or undefined if it could not be created. */
export type Prepared = (number: number | undefined) => void;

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

/** The state of the journal's next file. */
type Next =
  | { readonly state: "absent" }
  /** Its preparation has failed, typically on a full disk. It is retried only when the file is needed. */
  | { readonly state: "failed" }
  /** A record waits for it, so a failed preparation is an error. */
  | { readonly state: "needed" }
  | { readonly state: "ready"; readonly ready: ReadyFile };

/** The first file is smaller than a full one by this factor. Each later file is four times larger. */
const firstFileShare = 16;

/** Prepares the journal's next file in advance, by reusing a free file or creating one. */
export class FileSupply {
  readonly #options: SupplyOptions;
  readonly #free: FreeFile[];
  readonly #user: SupplyUser;
  #next: Next = { state: "absent" };
  /** The preparation in flight, with the calls that wait for it. A small file may replace a ready one. */
  #preparation: { readonly waiting: (() => void)[] } | undefined;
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
    if (this.#next.state !== "ready") this.#next = { state: "needed" };
    this.prepare();
    const next = this.#next;
    if (next.state !== "ready") return undefined;
    this.#next = { state: "absent" };
    return next.ready;
  }

  prepare(): void {
    const { state } = this.#next;
    if (this.#preparation !== undefined || state === "ready" || state === "failed") return;
    const { files, limits } = this.#options;
    const bytes = this.#bytesOfFile(this.#filesStarted);
    const id = this.#begin();
    const ready = (file: JournalFile | undefined, error?: Error): void => {
      if (file !== undefined) this.#next = { state: "ready", ready: { id, file } };
      else if (this.#next.state !== "needed") this.#next = { state: "failed" };
      else if (error !== undefined) this.#user.onError(error);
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

  /** Prepares the file with this number, unless it is ready or already taken. */
  whenPrepared(number: number, done: Prepared): void {
    if (number < this.#user.nextNumber()) return done(number);
    this.prepare();
    if (this.#preparation !== undefined)
      this.#preparation.waiting.push(() => this.whenPrepared(number, done));
    else done(this.#next.state === "ready" ? number : undefined);
  }

  /**
   * Makes the next file one of the smallest size, after which files grow again. A file that was already
   * prepared is given up only once the small one exists, so that a full disk cannot leave the journal without
   * either.
   */
  prepareSmall(done: Prepared): void {
    if (this.#preparation !== undefined) {
      this.#preparation.waiting.push(() => this.prepareSmall(done));
      return;
    }
    const id = this.#begin();
    this.#options.files.create(fileName(id), this.#bytesOfFile(0), (file) => {
      // The journal may have taken the prepared file meanwhile, which has the same number.
      const isReady = file !== undefined && id.number === this.#user.nextNumber();
      const replaced = this.#next.state === "ready" ? this.#next.ready : undefined;
      const unused = isReady ? replaced : file && { id, file };
      if (unused !== undefined) this.add({ name: fileName(unused.id), file: unused.file });
      if (isReady) {
        this.#next = { state: "ready", ready: { id, file } };
        this.#filesStarted = 1;
      }
      if (!this.#stopped) done(isReady ? id.number : undefined);
      this.#end();
    });
  }

  removeFree(done: () => void): void {
    const removals = new InFlightCounter();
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
    this.#preparation = { waiting: [] };
    return { number: this.#user.nextNumber(), salt: this.#options.random.below(2 ** 32) };
  }

  #end(): void {
    const waiting = this.#preparation?.waiting ?? [];
    this.#preparation = undefined;
    if (this.#stopped) return;
    this.#user.onPrepared();
    for (const run of waiting) run();
  }
}
