import type { Cancel, Clock, Random } from "#runtime";
import type { JournalLimits } from "../limits/journal.ts";
import { FileSupply, type FreeFile } from "./file-supply.ts";
import type { JournalFile, JournalFiles } from "./files.ts";
import { align, type FileId, fileName, recordHeaderBytes, writeRecordHeader } from "./records.ts";
import { type Chunk, Tail } from "./tail.ts";

/**
 * A file that is still needed. It holds the journal positions from `start` to `end`, both multiples of 8. `end` is
 * undefined while the file is being written.
 */
export interface LiveFile {
  readonly id: FileId;
  readonly file: JournalFile;
  readonly start: number;
  end: number | undefined;
}

export interface Recovered {
  /** Oldest first, each with its `end` set. */
  readonly live: LiveFile[];
  readonly free: FreeFile[];
  /** The value in the last record. */
  readonly settled: number;
}

export interface JournalOptions {
  readonly files: JournalFiles;
  readonly clock: Clock;
  readonly random: Random;
  readonly limits: JournalLimits;
  /** Called when `durable` has advanced. */
  readonly onDurable: () => void;
  /** Called when a write or sync has failed. Nothing is written afterwards (R8). */
  readonly onError: (error: Error) => void;
}

/** One group commit: a record that is being written and then synced. */
interface Round {
  readonly end: number;
  done: boolean;
}

/** Limit of rounds in flight. */
const roundsMax = 3;
/**
 * A sync costs the same for one batch as for many. A round therefore waits for the previous one to complete, unless the
 * disk is slow and that round has been in flight for longer than this.
 */
const roundsApartMs = 1;
/** After this idle time, an empty record is written whose sync point covers the last record (R7). */
const syncPointAfterMs = 1000;

/**
 * A write-ahead log with pipelined group commit. Rows are appended to the open record at `head` in the in-memory tail.
 * Each round writes and syncs one record, and several rounds may be in flight. `durable` tracks the synced prefix.
 */
export class Journal {
  readonly tail: Tail;
  #settled: number;
  readonly #options: JournalOptions;
  readonly #live: LiveFile[];
  readonly #supply: FileSupply;
  /** Retired files that cannot be reused yet. The first record that declares a file obsolete starts at `from`. */
  readonly #retired: { readonly free: FreeFile; readonly from: number }[] = [];
  /** The file being written, which is the last live one. Undefined until the first record after opening. */
  #current: LiveFile | undefined;
  /** The next record starts a new file, although the current one has space. */
  #endsEarly = false;
  /** Start of the open record. Its header is filled in when it is written. */
  #begin: number;
  #head: number;
  /** A flush has been requested for everything before this position. */
  #flushTo: number;
  readonly #rounds: Round[] = [];
  /** Start time of the last round. */
  #lastRoundMs = 0;
  #roundTimer: Cancel | undefined;
  #isStartingRounds = false;
  #durable: number;
  #state: "open" | "failed" | "closed" = "open";
  /** True if the last record has rows and no later sync point covers it. */
  #needsSyncPoint = false;
  #syncPointTimer: Cancel | undefined;

  #syncs = 0;

  constructor(options: JournalOptions, { live, free, settled }: Recovered) {
    this.#options = options;
    this.#live = live;
    this.#supply = new FileSupply(options, free, {
      nextNumber: () => (live.at(-1)?.id.number ?? 0) + 1,
      onPrepared: () => this.#startRounds(),
      onError: (error) => this.#fail(error),
    });
    this.#settled = settled;
    this.tail = new Tail(options.limits.chunkBytes);
    const end = live.at(-1)?.end ?? 0;
    this.#begin = end;
    this.#head = end;
    this.#flushTo = end;
    this.#durable = end;
  }

  /** The position of the next row. */
  get head(): number {
    return this.#head;
  }

  /** Everything before this position is synced. */
  get durable(): number {
    return this.#durable;
  }

  /** The base has synced the ordinary rows of all files numbered below this. Every record carries it. */
  get settled(): number {
    return this.#settled;
  }

  /** Records synced since the journal was opened. */
  get syncs(): number {
    return this.#syncs;
  }

  /** Size of the open record. */
  get unflushedBytes(): number {
    return this.#head - this.#begin;
  }

  /** The files that are still needed, oldest first. */
  get live(): readonly LiveFile[] {
    return this.#live;
  }

  /** Whether every requested flush has completed. */
  get isIdle(): boolean {
    return this.#rounds.length === 0 && this.#flushTo <= this.#begin;
  }

  /** Whether a change of files takes effect only with another record. */
  get awaitsRecord(): boolean {
    return this.#endsEarly || this.#retired.length > 0;
  }

  /** Reserves `bytes` contiguous bytes at `head`. The caller writes its rows there and then calls `advance`. */
  reserve(bytes: number): Chunk {
    if (this.#head > this.#begin) return this.tail.reserve(this.#begin, this.#head, bytes);
    const chunk = this.tail.reserve(this.#begin, this.#begin, recordHeaderBytes + bytes);
    this.#head += recordHeaderBytes;
    return chunk;
  }

  advance(bytes: number): void {
    this.#head += bytes;
  }

  /** Writes and syncs everything up to `head` as soon as a round can start. Writes an empty record if there are no rows. */
  flush(): void {
    if (this.#head === this.#begin) this.reserve(0);
    this.#flushTo = this.#head;
    this.#startRounds();
  }

  /** Reads up to `length` bytes at `position` from a file, for rows that are no longer in the tail. */
  read(position: number, length: number): Uint8Array {
    const live = this.#live.findLast((file) => file.start <= position);
    if (live === undefined) return new Uint8Array(0);
    // Beyond this point the file holds stale content from its previous use, or nothing.
    const end = Math.min(live.end ?? this.#durable, this.#durable, position + length);
    return live.file.read(position - live.start, end - position);
  }

  /** Lets a replay skip the ordinary rows of all files numbered below `before`. */
  settle(before: number): void {
    this.#settled = before;
  }

  /** Retires the oldest file. It is reused only after a record that declares it obsolete is durable. */
  retireOldest(): void {
    const oldest = this.#live.shift();
    if (oldest === undefined) return;
    this.#retired.push({ free: { name: fileName(oldest.id), file: oldest.file }, from: this.#begin });
  }

  /**
   * Makes the next record start a file of the smallest size. If none can be created, the current file continues.
   * @param done - receives the number of the file that the next record goes to
   */
  startSmallFile(done: (number: number) => void): void {
    this.#supply.prepareSmall((isReady) => {
      this.#endsEarly ||= isReady;
      done((this.#live.at(-1)?.id.number ?? 0) + (isReady ? 1 : 0));
    });
  }

  /** Deletes the retired files instead of keeping them for reuse. */
  removeFreeFiles(done: () => void): void {
    this.#supply.removeFree(done);
  }

  /** Closes the journal. No I/O is in flight when `done` runs. */
  close(done: () => void): void {
    this.#state = "closed";
    this.#supply.stop();
    this.#syncPointTimer?.();
    this.#roundTimer?.();
    this.#options.files.close(done);
  }

  #startRounds(): void {
    // A callback inside the loop below has re-entered; the loop rechecks its condition anyway.
    if (this.#isStartingRounds) return;
    this.#isStartingRounds = true;
    while (this.#state === "open" && this.#flushTo > this.#begin && this.#mayStartRound()) {
      const live = this.#fileFor(this.#begin, this.#head - this.#begin);
      if (live === undefined) break;
      this.#writeRound(live);
    }
    this.#isStartingRounds = false;
  }

  #mayStartRound(): boolean {
    const { clock } = this.#options;
    const { length } = this.#rounds;
    if (length === 0) return true;
    if (length === roundsMax) return false;
    const waitMs = this.#lastRoundMs + roundsApartMs - clock.nowMs();
    if (!(waitMs > 0)) return true;
    this.#roundTimer ??= clock.after(waitMs, () => {
      this.#roundTimer = undefined;
      this.#startRounds();
    });
    return false;
  }

  /** Seals the open record, then writes and syncs it as a new round. */
  #writeRound(live: LiveFile): void {
    const { onDurable } = this.#options;
    const [begin, end] = [this.#begin, this.#head];
    const at = begin - live.start;
    const contentBytes = end - begin - recordHeaderBytes;
    const chunk = this.tail.at(begin);
    writeRecordHeader(chunk, begin - chunk.start, live.id, {
      contentBytes,
      syncPoint: at === 0 ? this.#endBefore(live) : Math.max(0, this.#durable - live.start),
      oldest: this.#live[0]?.id.number ?? live.id.number,
      settled: this.#settled,
    });
    const round: Round = { end, done: false };
    this.#rounds.push(round);
    this.#lastRoundMs = this.#options.clock.nowMs();
    this.#begin = align(end);
    this.#head = this.#begin;
    this.#needsSyncPoint = contentBytes > 0;
    const synced = (error?: Error): void => {
      if (error !== undefined) return this.#fail(error);
      if (this.#state !== "open") return;
      round.done = true;
      this.#syncs += 1;
      if (this.#rounds[0] !== round) return;
      while (this.#rounds[0]?.done === true) this.#durable = align(this.#rounds.shift()?.end ?? 0);
      while (this.#durable > (this.#retired[0]?.from ?? this.#durable)) {
        for (const { free } of this.#retired.splice(0, 1)) this.#supply.add(free);
      }
      this.#writeSyncPointLater();
      onDurable();
      this.#startRounds();
    };
    const record = chunk.bytes.subarray(begin - chunk.start, end - chunk.start);
    live.file.write(record, at, (error) =>
      error === undefined ? live.file.sync(synced) : this.#fail(error),
    );
  }

  /** Returns the file for a record, or undefined if none is ready yet. `#startRounds` runs again when that changes. */
  #fileFor(begin: number, bytes: number): LiveFile | undefined {
    const current = this.#current;
    if (current !== undefined && !this.#endsEarly) {
      const at = begin - current.start;
      if (at === 0 || at + bytes <= current.file.bytes) {
        if (at + bytes > current.file.bytes / 2) this.#supply.prepare();
        return current;
      }
    }
    // Switch files only when all earlier records are synced, so that only the last file can be torn.
    if (this.#rounds.length > 0) return undefined;
    const next = this.#supply.take();
    if (next === undefined) return undefined;
    this.#endsEarly = false;
    if (current !== undefined) current.end = this.#durable;
    this.#current = { ...next, start: begin, end: undefined };
    this.#live.push(this.#current);
    return this.#current;
  }

  /** The offset at which the records of the previous file end. */
  #endBefore(live: LiveFile): number {
    const before = this.#live.at(this.#live.indexOf(live) - 1);
    return before === undefined || before === live ? 0 : (before.end ?? 0) - before.start;
  }

  #writeSyncPointLater(): void {
    if (!this.#needsSyncPoint || this.#syncPointTimer !== undefined) return;
    this.#syncPointTimer = this.#options.clock.after(syncPointAfterMs, () => {
      this.#syncPointTimer = undefined;
      if (this.#needsSyncPoint && this.#rounds.length === 0) this.flush();
    });
  }

  #fail(error: Error): void {
    if (this.#state !== "open") return;
    this.#state = "failed";
    this.#supply.stop();
    this.#syncPointTimer?.();
    this.#roundTimer?.();
    this.#options.onError(error);
  }
}
