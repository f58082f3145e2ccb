import type { Cancel, Clock, Random } from "#runtime";
import type { JournalFile, JournalFiles } from "./files.ts";
import type { JournalLimits } from "./limits.ts";
import { align, type FileId, fileName, headBytes, writeHead } from "./records.ts";
import { type Chunk, Tail } from "./tail.ts";

/**
 * A file that is needed: records from `start` on, as positions of the journal, up to `end` where nothing more is
 * written to it. All of these are multiples of 8.
 */
export interface LiveFile {
  readonly id: FileId;
  readonly file: JournalFile;
  readonly start: number;
  end: number | undefined;
}

/** A file that nobody needs, to be used again. */
export interface FreeFile {
  readonly name: string;
  readonly file: JournalFile;
}

export interface Recovered {
  /** Files that are needed, oldest first, each with its end. */
  readonly live: LiveFile[];
  readonly free: FreeFile[];
  /** As the last record had it. */
  readonly settled: number;
}

export interface JournalOptions {
  readonly files: JournalFiles;
  readonly clock: Clock;
  readonly random: Random;
  readonly limits: JournalLimits;
  /** More is durable than before. */
  readonly onDurable: () => void;
  /** A write or sync failed: nothing is written any more (R8). */
  readonly onError: (error: Error) => void;
}

/** A record on its way: written, then synced. */
interface Round {
  readonly end: number;
  done: boolean;
}

/** Rounds under way at most. */
const roundsMax = 3;
/**
 * A sync costs as much for one batch as for many: so the next round waits for the last, unless the disk is so slow that
 * it has been under way for longer than this.
 */
const roundsApartMs = 1;
/** The first file since an opening is this much smaller than a full one, and each that follows four times larger. */
const firstFileShare = 16;
/** After so long without a record, one more says that the last was synced. */
const markAfterMs = 1000;

/**
 * Writes records into files, several at a time, and knows up to where they are durable. Rows are put into the
 * tail, at `head`, and leave with the next round.
 */
export class Journal {
  readonly tail: Tail;
  /** Number of the file from which on rows may be missing in the base. Every record says so. */
  settled: number;
  readonly #options: JournalOptions;
  readonly #live: LiveFile[];
  readonly #free: FreeFile[];
  /** Not needed any more, but the last durable record may not know it: the first that does begins at `from`. */
  readonly #givenUp: { readonly free: FreeFile; readonly from: number }[] = [];
  /** The one written to, the last of those live; undefined before the first record since the opening. */
  #current: LiveFile | undefined;
  /** Empty, synced, and ready for the next records. */
  #next: { readonly id: FileId; readonly file: JournalFile } | undefined;
  #preparing = false;
  /** The disk had no room for another; not tried again before it must be. */
  #refused = false;
  /** Records wait for `#next`. */
  #needsNext = false;
  #filesBegun = 0;
  /** Where the open record begins; its head is filled in when it leaves. */
  #begin: number;
  #head: number;
  /** Somebody waits for all before this position. */
  #wanted: number;
  readonly #rounds: Round[] = [];
  /** When the last one began. */
  #roundMs = 0;
  #nextRound: Cancel | undefined;
  #leaving = false;
  #durable: number;
  #state: "open" | "failed" | "closed" = "open";
  /** The last record had rows, and no later one tells that it was synced. */
  #unmarked = false;
  #marking: Cancel | undefined;

  #syncs = 0;

  constructor(options: JournalOptions, { live, free, settled }: Recovered) {
    this.#options = options;
    this.#live = live;
    this.#free = free;
    this.settled = settled;
    this.tail = new Tail(options.limits.chunkBytes);
    const end = live.at(-1)?.end ?? 0;
    this.#begin = end;
    this.#head = end;
    this.#wanted = end;
    this.#durable = end;
  }

  /** Where the next row goes. */
  get head(): number {
    return this.#head;
  }

  /** All that stands before is synced. */
  get durable(): number {
    return this.#durable;
  }

  /** Records synced since the opening. */
  get syncs(): number {
    return this.#syncs;
  }

  /** Bytes that have not left. */
  get unsentBytes(): number {
    return this.#head - this.#begin;
  }

  /** Files that are needed, oldest first. */
  get live(): readonly LiveFile[] {
    return this.#live;
  }

  /** Room for `bytes` at `head`, in one piece; whoever writes there says so with `wrote`. */
  room(bytes: number): Chunk {
    if (this.#head > this.#begin) return this.tail.room(this.#begin, this.#head, bytes);
    const chunk = this.tail.room(this.#begin, this.#begin, headBytes + bytes);
    this.#head += headBytes;
    return chunk;
  }

  wrote(bytes: number): void {
    this.#head += bytes;
  }

  /** Sends all up to `head` on its way, a record without rows if there are none, once a round is free. */
  flush(): void {
    if (this.#head === this.#begin) this.room(0);
    this.#wanted = this.#head;
    this.#leave();
  }

  /** Up to `length` bytes of what was written at `position`, for rows that are not in the tail any more. */
  read(position: number, length: number): Uint8Array {
    const live = this.#live.findLast((file) => file.start <= position);
    if (live === undefined) return new Uint8Array(0);
    // Behind it stands what the file was before, or nothing yet.
    const end = Math.min(live.end ?? this.#durable, this.#durable, position + length);
    return live.file.read(position - live.start, end - position);
  }

  /** Nobody needs the oldest file any more. It is used again when a record is durable that says so. */
  giveUpOldest(): void {
    const oldest = this.#live.shift();
    if (oldest === undefined) return;
    this.#givenUp.push({ free: { name: fileName(oldest.id), file: oldest.file }, from: this.#begin });
  }

  /** Ends it; nothing is under way any more when `done` runs. */
  close(done: () => void): void {
    this.#state = "closed";
    this.#marking?.();
    this.#nextRound?.();
    this.#options.files.close(done);
  }

  #leave(): void {
    // From within a callback of the loop's own: it looks again.
    if (this.#leaving) return;
    this.#leaving = true;
    while (this.#state === "open" && this.#wanted > this.#begin && this.#mayBegin()) {
      const live = this.#fileFor(this.#begin, this.#head - this.#begin);
      if (live === undefined) break;
      this.#send(live);
    }
    this.#leaving = false;
  }

  #mayBegin(): boolean {
    const { clock } = this.#options;
    const { length } = this.#rounds;
    if (length === 0) return true;
    if (length === roundsMax) return false;
    const waitMs = this.#roundMs + roundsApartMs - clock.nowMs();
    if (!(waitMs > 0)) return true;
    this.#nextRound ??= clock.after(waitMs, () => {
      this.#nextRound = undefined;
      this.#leave();
    });
    return false;
  }

  /** The open record becomes a round. */
  #send(live: LiveFile): void {
    const { onDurable } = this.#options;
    const [begin, end] = [this.#begin, this.#head];
    const at = begin - live.start;
    const contentBytes = end - begin - headBytes;
    const chunk = this.tail.at(begin);
    writeHead(chunk, begin - chunk.start, live.id, {
      contentBytes,
      mark: at === 0 ? this.#endBefore(live) : Math.max(0, this.#durable - live.start),
      oldest: this.#live[0]?.id.number ?? live.id.number,
      settled: this.settled,
    });
    const round: Round = { end, done: false };
    this.#rounds.push(round);
    this.#roundMs = this.#options.clock.nowMs();
    this.#begin = align(end);
    this.#head = this.#begin;
    this.#unmarked = contentBytes > 0;
    const synced = (error?: Error): void => {
      if (error !== undefined) return this.#fail(error);
      if (this.#state !== "open") return;
      round.done = true;
      this.#syncs += 1;
      if (this.#rounds[0] !== round) return;
      while (this.#rounds[0]?.done === true) this.#durable = align(this.#rounds.shift()?.end ?? 0);
      while (this.#durable > (this.#givenUp[0]?.from ?? this.#durable)) {
        this.#free.push(...this.#givenUp.splice(0, 1).map(({ free }) => free));
      }
      this.#markLater();
      onDurable();
      this.#leave();
    };
    const record = chunk.bytes.subarray(begin - chunk.start, end - chunk.start);
    live.file.write(record, at, (error) =>
      error === undefined ? live.file.sync(synced) : this.#fail(error),
    );
  }

  /** The file for a record; undefined while none is ready, and `#leave` runs again when that changes. */
  #fileFor(begin: number, bytes: number): LiveFile | undefined {
    const current = this.#current;
    if (current !== undefined) {
      const at = begin - current.start;
      if (at === 0 || at + bytes <= current.file.bytes) {
        if (at + bytes > current.file.bytes / 2) this.#prepare();
        return current;
      }
    }
    // A new file begins only when all before it is synced, so that no other than the last is ever torn.
    if (this.#rounds.length > 0) return undefined;
    this.#needsNext = true;
    this.#prepare();
    const next = this.#next;
    if (next === undefined) return undefined;
    this.#needsNext = false;
    this.#next = undefined;
    if (current !== undefined) current.end = this.#durable;
    this.#current = { ...next, start: begin, end: undefined };
    this.#live.push(this.#current);
    return this.#current;
  }

  /** Where the records of the file before end, as a position in it. */
  #endBefore(live: LiveFile): number {
    const before = this.#live.at(this.#live.indexOf(live) - 1);
    return before === undefined || before === live ? 0 : (before.end ?? 0) - before.start;
  }

  /** Makes the next file ready: one used before, or a new one. */
  #prepare(): void {
    if (this.#preparing || this.#next !== undefined || (this.#refused && !this.#needsNext)) return;
    this.#preparing = true;
    const { files, random, limits } = this.#options;
    const share = Math.max(1, firstFileShare / 4 ** this.#filesBegun);
    const bytes = Math.ceil(limits.fileBytes / share);
    const id = { number: (this.#live.at(-1)?.id.number ?? 0) + 1, salt: random.below(2 ** 32) };
    const ready = (file: JournalFile | undefined, error?: Error): void => {
      this.#preparing = false;
      if (this.#state !== "open") return;
      this.#refused = file === undefined;
      if (file !== undefined) this.#next = { id, file };
      else if (this.#needsNext) return this.#fail(error ?? new Error("cannot create a journal file"));
      this.#leave();
    };
    this.#filesBegun += 1;
    // One that grew is too large to keep.
    const used = this.#free.findIndex(({ file }) => file.bytes >= bytes && file.bytes <= limits.fileBytes);
    const [again] = used < 0 ? [] : this.#free.splice(used, 1);
    // One is enough to use again.
    for (const { name } of this.#free.splice(0)) files.remove(name, (error) => error && this.#fail(error));
    if (again === undefined) files.create(fileName(id), bytes, ready);
    else
      files.rename(again.name, fileName(id), (error) =>
        ready(error === undefined ? again.file : undefined, error),
      );
  }

  #markLater(): void {
    if (!this.#unmarked || this.#marking !== undefined) return;
    this.#marking = this.#options.clock.after(markAfterMs, () => {
      this.#marking = undefined;
      if (this.#unmarked && this.#rounds.length === 0) this.flush();
    });
  }

  #fail(error: Error): void {
    if (this.#state !== "open") return;
    this.#state = "failed";
    this.#marking?.();
    this.#nextRound?.();
    this.#options.onError(error);
  }
}
