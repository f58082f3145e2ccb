import { type Cancel, type Clock, invariant, type Random } from "#runtime";
import type { Done } from "../contract/engine.ts";
import type { JournalLimits } from "../limits/journal.ts";
import { FileSupply, type FreeFile, type Prepared } from "./file-supply.ts";
import type { JournalFile, JournalFiles } from "./files.ts";
import { align, type FileId, fileName, recordHeaderBytes, writeRecordHeader } from "./records.ts";
import { type Chunk, Tail } from "./tail.ts";
import type { JournalWatermark } from "./watermark.ts";

/**
 * A file that is still needed. It holds the journal positions from `start` to `end`, both multiples of 8.
 * `end` is undefined while the file is being written.
 */
export interface LiveFile {
  readonly id: FileId;
  readonly file: JournalFile;
  readonly start: number;
  end: number | undefined;
}

export interface Recovered {
  /** The live files, oldest first, each with its `end` set. */
  readonly live: LiveFile[];
  readonly free: FreeFile[];
  /** The value in the last record. */
  readonly settled: number;
}

interface JournalOptions {
  readonly files: JournalFiles;
  readonly clock: Clock;
  readonly random: Random;
  readonly limits: JournalLimits;
  readonly watermark: JournalWatermark | undefined;
  /** Called when `durable` has advanced. */
  readonly onDurable: () => void;
  /** Called when a write or sync has failed. Nothing is written afterwards (R8). */
  readonly onError: (error: Error) => void;
}

/** One group commit: a record that is being written and then synced. */
interface Round {
  readonly end: number;
  /** The oldest needed file, according to the record. */
  readonly oldest: number;
  done: boolean;
}

/** Limit of rounds in flight. */
const roundsMax = 3;
/**
 * A sync costs the same for one batch as for many. A round therefore waits for the previous one to complete,
 * unless the disk is slow and that round has been in flight for longer than this.
 */
const roundsApartMs = 1;
/** After this idle time, an empty record is written whose synced offset covers the last record (R7). */
const syncedOffsetAfterMs = 1000;

/**
 * A write-ahead log with pipelined group commit. Rows are appended to the open record at `head` in the
 * in-memory tail. Each round writes and syncs one record, and several rounds may be in flight. `durable`
 * tracks the synced prefix.
 */
export class Journal {
  readonly tail: Tail;
  #settled: number;
  readonly #options: JournalOptions;
  readonly #live: LiveFile[];
  readonly #supply: FileSupply;
  /** Retired files that cannot be reused yet. The record at `from` is the first to declare one obsolete. */
  readonly #retired: (LiveFile & { readonly from: number })[] = [];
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
  /** True if the last record has rows and no later synced offset covers it. */
  #needsSyncedOffset = false;
  #syncedOffsetTimer: Cancel | undefined;

  #syncs = 0;

  constructor(options: JournalOptions, { live, free, settled }: Recovered) {
    this.#options = options;
    this.#live = live;
    this.#supply = new FileSupply(options, free, {
      nextNumber: () => this.newestNumber + 1,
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

  /** The size of those files. */
  get liveBytes(): number {
    return this.#live.reduce((sum, { file }) => sum + file.bytes, 0);
  }

  /** The number of the newest file that has records, or 0. */
  get newestNumber(): number {
    return this.#live.at(-1)?.id.number ?? 0;
  }

  /** Whether every requested flush has completed. */
  get isIdle(): boolean {
    return this.#rounds.length === 0 && this.#flushTo <= this.#begin;
  }

  /** Whether a change of files takes effect only with another record. */
  get awaitsRecord(): boolean {
    return this.#endsEarly || this.#retired.length > 0;
  }

  /** Reserves `bytes` contiguous bytes at `head`. The caller writes rows there, then calls `advance`. */
  reserve(bytes: number): Chunk {
    if (this.#head > this.#begin) return this.tail.reserve(this.#begin, this.#head, bytes);
    const chunk = this.tail.reserve(this.#begin, this.#begin, recordHeaderBytes + bytes);
    this.#head += recordHeaderBytes;
    return chunk;
  }

  advance(bytes: number): void {
    invariant(this.#head > this.#durable, "a new row is durable only after a later sync (R2)");
    this.#head += bytes;
  }

  /** Writes and syncs up to `head` as soon as a round can start. Without rows, the record is empty. */
  flush(): void {
    if (this.#head === this.#begin) this.reserve(0);
    this.#flushTo = this.#head;
    this.#startRounds();
  }

  /** Reads up to `length` bytes at `position` from a file, for rows that are no longer in the tail. */
  read(position: number, length: number): Uint8Array {
    const live = this.#live.findLast((file) => file.start <= position);
    invariant(live !== undefined, "a file is retired only after its last row has left the memtable");
    // Beyond this point the file holds stale content from its previous use, or nothing.
    const end = Math.min(live.end ?? this.#durable, this.#durable, position + length);
    return live.file.read(position - live.start, end - position);
  }

  /** Lets a replay skip the ordinary rows of all files numbered below `before`. */
  settle(before: number): void {
    const areComplete = this.#live.every(({ id, end }) => id.number >= before || end !== undefined);
    invariant(before > this.#settled && areComplete, "files are settled in order, after their last record");
    this.#settled = before;
  }

  /** Retires the oldest file. It is reused only after a record that declares it obsolete is durable. */
  retireOldest(): void {
    const oldest = this.#live.shift();
    invariant(oldest !== undefined && this.#live.length > 0, "the newest file is never retired");
    invariant(oldest.id.number < this.#settled, "a file is retired only after the base has synced its rows");
    this.#retired.push({ ...oldest, from: this.#begin });
  }

  /** Ends the current file as soon as another is ready. If none can be created, the current one continues. */
  startFile(size: "usual" | "small", done: Prepared): void {
    const prepared: Prepared = (number) => {
      this.#endsEarly ||= number !== undefined && number > this.newestNumber;
      done(number);
    };
    if (size === "small") this.#supply.prepareSmall(prepared);
    else this.#supply.whenPrepared(this.newestNumber + 1, prepared);
  }

  /** Deletes the retired files instead of keeping them for reuse. */
  removeFreeFiles(done: () => void): void {
    this.#supply.removeFree(done);
  }

  /** Closes the journal. No I/O is in flight when `done` runs. */
  close(done: () => void): void {
    this.#stop("closed");
    const { files, watermark } = this.#options;
    files.close(() => (watermark === undefined ? done() : void watermark.close().then(done)));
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
    const begin = this.#begin;
    const end = this.#head;
    const previousEnd = this.#rounds.at(-1)?.end ?? this.#durable;
    invariant(begin === align(previousEnd), "records follow each other without a gap (R14)");
    const at = begin - live.start;
    invariant(at > 0 || begin === this.#durable, "a file starts only after the previous one is synced (R7)");
    const contentBytes = end - begin - recordHeaderBytes;
    const chunk = this.tail.at(begin);
    const round: Round = { end, oldest: (this.#live[0] as LiveFile).id.number, done: false };
    // The previous file, if there is one, ends where this one starts.
    const syncedOffset = this.#durable - (at > 0 ? live.start : (this.#live.at(-2)?.start ?? begin));
    const header = { contentBytes, syncedOffset, oldest: round.oldest, settled: this.#settled };
    writeRecordHeader(chunk, begin - chunk.start, live.id, header);
    this.#rounds.push(round);
    this.#lastRoundMs = this.#options.clock.nowMs();
    this.#begin = align(end);
    this.#head = this.#begin;
    this.#needsSyncedOffset = contentBytes > 0;
    const synced: Done = (error) => (error === undefined ? this.#onSynced(round) : this.#fail(error));
    const record = chunk.bytes.subarray(begin - chunk.start, end - chunk.start);
    live.file.write(record, at, (error) =>
      error === undefined ? live.file.sync(synced) : this.#fail(error),
    );
  }

  /** Syncs may complete in any order, but `durable` advances only over a prefix of the rounds. */
  #onSynced(round: Round): void {
    if (this.#state !== "open") return;
    invariant(!round.done && round.end > this.#durable, "a record is durable only after its own sync (R2)");
    round.done = true;
    this.#syncs += 1;
    if (this.#rounds[0] !== round) return;
    let last = round;
    while (this.#rounds[0]?.done === true) last = this.#rounds.shift() as Round;
    this.#durable = align(last.end);
    // No file starts while a round is in flight, so the record is in the current one.
    const current = this.#current as LiveFile;
    this.#options.watermark?.record({ number: current.id.number, offset: this.#durable - current.start });
    while (this.#durable > (this.#retired[0]?.from ?? this.#durable)) {
      const { id, file } = this.#retired.shift() as LiveFile;
      invariant(id.number < last.oldest, "a file is reused only after a durable record declares it obsolete");
      this.#supply.add({ name: fileName(id), file });
    }
    this.#writeSyncedOffsetLater();
    this.#options.onDurable();
    this.#startRounds();
  }

  /** The file for a record, or undefined if none is ready. `#startRounds` runs again when one is. */
  #fileFor(begin: number, bytes: number): LiveFile | undefined {
    const current = this.#current;
    if (current !== undefined && !this.#endsEarly) {
      const at = begin - current.start;
      if (at + bytes <= current.file.bytes) {
        if (at + bytes > current.file.bytes / 2) this.#supply.prepare();
        return current;
      }
    }
    // Switch files only when all earlier records are synced, so that only the last file can be torn.
    if (this.#rounds.length > 0) return undefined;
    const next = this.#supply.take();
    if (next === undefined) return undefined;
    invariant(next.id.number === this.newestNumber + 1, "a gap in the file numbers means data loss (R7)");
    this.#endsEarly = false;
    if (current !== undefined) current.end = this.#durable;
    this.#current = { ...next, start: begin, end: undefined };
    this.#live.push(this.#current);
    return this.#current;
  }

  #writeSyncedOffsetLater(): void {
    if (!this.#needsSyncedOffset || this.#syncedOffsetTimer !== undefined) return;
    this.#syncedOffsetTimer = this.#options.clock.after(syncedOffsetAfterMs, () => {
      this.#syncedOffsetTimer = undefined;
      if (this.#needsSyncedOffset && this.#rounds.length === 0) this.flush();
    });
  }

  #fail(error: Error): void {
    if (this.#state !== "open") return;
    this.#stop("failed");
    this.#options.onError(error);
  }

  #stop(state: "failed" | "closed"): void {
    this.#state = state;
    this.#supply.stop();
    this.#syncedOffsetTimer?.();
    this.#roundTimer?.();
  }
}
