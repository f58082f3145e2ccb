import type { Cancel, Clock, Random } from "#runtime";
import type {
  Batch,
  Done,
  Engine,
  EraseDone,
  Family,
  Maintenance,
  PackedPage,
  Range,
  RangeCursor,
  RangeSize,
  Rows,
  ScanOptions,
  WriteOptions,
} from "../contract/engine.ts";
import { EngineWrapper } from "../contract/engine-wrapper.ts";
import { StorageError } from "../contract/errors.ts";
import { stopped, WriteCallbacks } from "../contract/write-callbacks.ts";
import { type JournalLimits, journalLimits } from "../limits/journal.ts";
import { noPressure } from "../limits/write-pressure.ts";
import { type Change, overlaid, pageBytes, pageOf, restOf, rowsOf } from "../rows/merged-rows.ts";
import { changesOf, OpBatch } from "../rows/op-batch.ts";
import { logsInBase } from "./base-logs.ts";
import type { JournalFiles } from "./files.ts";
import { Journal } from "./journal.ts";
import { Memtable } from "./memtable.ts";
import { MergedCursor } from "./merged-cursor.ts";
import { mergedSize } from "./merged-size.ts";
import { replay } from "./replay.ts";
import { rowHeaderBytes, writeRow } from "./rows.ts";
import type { JournalWatermark } from "./watermark.ts";
import { WriteBehind } from "./write-behind.ts";

/** Unsynced rows wait for the next synced write, until this many bytes have accumulated. */
const unflushedBytesMax = 128 * 1024;

/** Unless the node is busy, rows reach the base within twice this time, so deleted ones can free space. */
const lagMsMax = 2000;
/** A busy node writes `hotLagBytes` within this many such times, so its rows need no timer. */
const busyPeriodsMax = 16;

export interface JournaledOptions {
  readonly files: JournalFiles;
  readonly clock: Clock;
  readonly random: Random;
  /** Tests and the simulator use small limits so that rare paths run often. */
  readonly limits?: JournalLimits;
  /** Without it, a lost end of the journal counts as never synced. */
  readonly watermark?: JournalWatermark | undefined;
  /** Called if a log entry in a file fails its checksum, before the read throws (R104). */
  readonly onDamage?: ((reason: string) => void) | undefined;
}

/**
 * An engine that makes writes durable in its own journal. Rows are written to `base` later, and only if they
 * have not been overwritten or deleted by then. ADR 5 explains why this is crash-safe. A base without a
 * journal starts with an empty one.
 */
export class JournaledEngine extends EngineWrapper {
  override readonly maintenance: Maintenance = {
    ...this.inner.maintenance,
    // The backlog of a failed engine never shrinks, and only a write reports the failure (R8).
    pressure: () => (this.#failed ? noPressure : this.#writeBehind.pressure),
    flush: (done) => this.#flush(done),
    compact: (range, done) => this.#compact(range, done),
  };
  readonly #journal: Journal;
  readonly #memtable: Memtable;
  readonly #writeBehind: WriteBehind;
  readonly #callbacks: WriteCallbacks = new WriteCallbacks();
  readonly #clock: Clock;
  /** The callbacks of flushes and compactions that wait for write-behind. */
  readonly #jobs: Set<Done> = new Set();
  readonly #busyBytesMin: number;
  #lagTimer: Cancel | undefined;
  #failure: Error | undefined;
  #closing: Promise<void> | undefined;
  #onIdle: (() => void) | undefined;

  /** @throws StorageError `truncated_recovery` if synced data is missing (R7) */
  constructor(base: Engine, options: JournaledOptions) {
    super(base);
    const { files, clock, random, watermark, limits = journalLimits } = options;
    this.#clock = clock;
    this.#busyBytesMin = Math.max(limits.lagBytes, limits.hotLagBytes / busyPeriodsMax);
    const logs = logsInBase(base);
    const recovered = replay(base, files, logs, watermark?.recorded);
    const onDurable = (): void => this.#onDurable();
    const onError = (error: Error): void => this.#fail(error);
    this.#journal = new Journal({ files, clock, random, limits, watermark, onDurable, onError }, recovered);
    this.#memtable = new Memtable(this.#journal, logs, random.below(2 ** 32) | 0, options.onDamage);
    this.#writeBehind = new WriteBehind(this.#journal, this.#memtable, base, { limits, clock, onError });
  }

  /** Records synced since the engine was opened. */
  override get syncs(): number {
    return this.#journal.syncs;
  }

  override get(family: Family, key: Uint8Array): Uint8Array | undefined {
    this.#mustNotBeClosed();
    const value = this.#memtable.get(family, key);
    return value === undefined ? this.inner.get(family, key) : (value ?? undefined);
  }

  override getMany(family: Family, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    this.#mustNotBeClosed();
    const values = keys.map((key) => this.#memtable.get(family, key));
    const unknown = keys.filter((_, at) => values[at] === undefined);
    const older = unknown.length === 0 ? [] : this.inner.getMany(family, unknown);
    let next = 0;
    return values.map((value) => (value === undefined ? older[next++] : (value ?? undefined)));
  }

  override scan(range: Range, options: ScanOptions): Rows {
    this.#mustNotBeClosed();
    const page = this.inner.scan(range, options);
    if (!(options.limit > 0)) return page;
    this.#writeBehind.noteScan(range.family);
    const changes = this.#changesOver(range, page, options);
    return changes === undefined ? page : pageOf(this.#merged(range, page, changes, options), options);
  }

  /** Only the changes in the key range that `page` covers, because the whole range may have thousands. */
  #changesOver(range: Range, page: Rows, { reverse = false }: ScanOptions): Iterable<Change> | undefined {
    const rest = restOf(range, page, reverse);
    if (rest === undefined) return this.#memtable.changes(range, reverse);
    const covered = reverse ? { ...range, start: rest.end } : { ...range, end: rest.start };
    return this.#memtable.changes(covered as Range, reverse);
  }

  /** Merges the memtable's changes into the base's rows, page by page, starting with `first`. */
  *#merged(range: Range, first: Rows, over: Iterable<Change>, options: ScanOptions): Generator<Change> {
    const { limit, reverse = false } = options;
    yield* overlaid(rowsOf(first), over, reverse);
    for (let rest = restOf(range, first, reverse); rest !== undefined;) {
      const page: Rows = this.inner.scan(rest, { limit, maxBytes: pageBytes, reverse });
      yield* overlaid(rowsOf(page), this.#changesOver(rest, page, options) ?? [], reverse);
      rest = restOf(rest, page, reverse);
    }
  }

  override cursor(ranges: readonly Range[], opened?: () => void): RangeCursor {
    this.#mustNotBeClosed();
    for (const { family } of ranges) this.#writeBehind.noteScan(family);
    const merged = ranges.map((range) => ({
      family: range.family,
      base: this.inner.cursor([range], this.#writeBehind.holdLaterRows()),
      changes: [...(this.#memtable.changes(range, false) ?? [])].map(({ text, key, value }) => ({
        text,
        key,
        value,
      })),
    }));
    opened?.();
    return new MergedCursor(merged, () => this.#mustNotBeClosed());
  }

  override batch(): Batch {
    return new OpBatch();
  }

  override write(batch: Batch, options: WriteOptions, done: Done): void {
    this.#mustNotBeClosed();
    const changes = changesOf(batch).markWritten();
    if (this.#failed) {
      done(stopped(this.#failure));
      return;
    }
    const journal = this.#journal;
    if (changes.size > 0) this.#append(changes);
    this.#callbacks.add(journal.head, options.sync, done);
    if (options.sync || journal.unflushedBytes >= unflushedBytesMax) journal.flush();
  }

  /**
   * Settles the files that hold the earlier writes, because a replay would delete ingested rows and restore
   * erased ones. Every later record carries that, so a write that relies on it never survives without it.
   */
  override prepareIngest(done: (isPrepared: boolean) => void): void {
    // The open record would otherwise go to the new file.
    this.write(this.batch(), { sync: true }, (error) => {
      if (error !== undefined || this.#closing !== undefined) return;
      this.#journal.startFile("usual", (settleBefore) => {
        if (settleBefore === undefined) return done(false);
        this.#writeBehind.catchUp({
          withStates: true,
          retireBefore: 0,
          settleBefore,
          done: () => done(true),
        });
      });
    });
  }

  override ingest(page: PackedPage, options: WriteOptions, done: Done): void {
    this.#mustNotBeClosed();
    if (this.#failed) return done(stopped(this.#failure));
    this.inner.ingest(page, options, (error) => {
      if (error !== undefined) this.#fail(error);
      done(error);
    });
  }

  /** Later rows stay out of the base meanwhile, because the erase could otherwise find and delete them. */
  override erase(range: Range, limit: number, done: EraseDone): void {
    this.#mustNotBeClosed();
    if (this.#failed) return done(stopped(this.#failure));
    const release = this.#writeBehind.holdLaterRows();
    this.inner.erase(range, limit, (erased) => {
      release();
      if (erased instanceof Error) this.#fail(erased);
      done(erased);
    });
  }

  override approximateSize(range: Range): RangeSize {
    this.#mustNotBeClosed();
    return mergedSize(this, this.inner, this.#memtable, range, this.#writeBehind.backlogBytes(range.family));
  }

  /** Leaves one small file, and the files that later writes fill. Live log entries move to the base. */
  #flush(done: Done): void {
    this.#maintain(done, (whenReady) =>
      this.#journal.startFile("small", (retireBefore = this.#journal.newestNumber) =>
        this.#writeBehind.catchUp({
          withStates: true,
          retireBefore,
          done: () =>
            this.#journal.removeFreeFiles(() => whenReady((end) => this.inner.maintenance.flush(end))),
        }),
      ),
    );
  }

  #compact(range: Range, done: Done): void {
    this.#maintain(done, (whenReady) =>
      this.#writeBehind.catchUp({
        withStates: false,
        retireBefore: 0,
        done: () => whenReady((end) => this.inner.maintenance.compact(range, end)),
      }),
    );
  }

  /** Runs `prepare`, then the base's operation that it passes on. Any failure stops this engine (R8). */
  #maintain(done: Done, prepare: (whenReady: (operation: (end: Done) => void) => void) => void): void {
    this.#mustNotBeClosed();
    if (this.#failed) return done(stopped(this.#failure));
    // A closure of its own, because a caller may pass the same callback twice.
    const waiting: Done = (error) => done(error);
    this.#jobs.add(waiting);
    prepare((operation) => {
      if (this.#failed || this.#closing !== undefined) return;
      operation((error) => {
        if (this.#closing !== undefined) return;
        if (error !== undefined) this.#fail(error);
        else if (this.#jobs.delete(waiting)) done();
      });
    });
  }

  /** Makes all writes durable. Rows that have not reached the base are replayed at the next open. */
  override close(): Promise<void> {
    this.#closing ??= new Promise((resolve, reject) => {
      this.fetches.cancelAll();
      this.#stopWriteBehind();
      this.#onIdle = () => this.#journal.close(() => this.inner.close().then(resolve, reject));
      if (!this.#failed && this.#journal.unflushedBytes > 0) this.#journal.flush();
      this.#checkIdle();
    });
    return this.#closing;
  }

  get #failed(): boolean {
    return this.#failure !== undefined;
  }

  #mustNotBeClosed(): void {
    if (this.#closing !== undefined) throw new StorageError("closed", "the engine is closed");
  }

  /** Appends a batch to the journal's tail and indexes it in the memtable, which shows it to reads. */
  #append(changes: OpBatch): void {
    const { families, keys, values, size, bytes } = changes;
    const chunk = this.#journal.reserve(bytes + size * rowHeaderBytes);
    const from = this.#journal.head - chunk.start;
    let at = from;
    for (let i = 0; i < size; i++) {
      const end = writeRow(chunk, at, families[i] as Family, keys[i] as Uint8Array, values[i]);
      this.#memtable.add(chunk, at, chunk.start + at);
      at = end;
    }
    this.#journal.advance(at - from);
    if (this.#lagTimer === undefined) this.#limitLag();
  }

  /** Expedites the rows written so far if they still wait after `lagMsMax`, unless the node is busy. */
  #limitLag(): void {
    const position = this.#journal.head;
    this.#lagTimer = this.#clock.after(lagMsMax, () => {
      this.#lagTimer = undefined;
      const { rows, userRows } = this.#memtable;
      if (this.#failed || rows.size + userRows.size === 0) return;
      const writtenBytes = this.#journal.head - position;
      if (writtenBytes > 0) this.#limitLag();
      if (writtenBytes >= this.#busyBytesMin) return;
      this.#writeBehind.catchUp({ withStates: false, retireBefore: 0, done: () => {} }, position);
    });
  }

  #stopWriteBehind(): void {
    this.#lagTimer?.();
    this.#writeBehind.stop();
  }

  #onDurable(): void {
    this.#callbacks.durable(this.#journal.durable);
    // The callbacks ran first, so that write-behind does not add to their latency.
    this.#writeBehind.step();
    this.#checkIdle();
  }

  #fail(cause: Error): void {
    if (this.#failed) return;
    this.#failure = cause;
    this.#stopWriteBehind();
    const error = new StorageError("write_failed", "a write or its sync failed", cause);
    this.#callbacks.fail(error);
    for (const done of this.#jobs) done(error);
    this.#jobs.clear();
    this.#checkIdle();
  }

  #checkIdle(): void {
    const run = this.#onIdle;
    if (run === undefined || (!this.#failed && this.#journal.durable < this.#journal.head)) return;
    this.#onIdle = undefined;
    run();
  }
}
