import type { Clock, Logger } from "#runtime";
import {
  type Batch,
  type BlockCache,
  type Caches,
  type DiskSpace,
  type Done,
  type Engine,
  type EraseDone,
  type Family,
  type Maintenance,
  noCaches,
  type PackedPage,
  type Range,
  type RangeCursor,
  type RangeSize,
  type Rows,
  type ScanOptions,
  type WriteOptions,
} from "../contract/engine.ts";
import { StorageError } from "../contract/errors.ts";
import { type Fetches, noFetches } from "../contract/fetch.ts";
import { stopped, WriteCallbacks } from "../contract/write-callbacks.ts";
import { countedBytesMax, countedSize } from "../rows/counted-size.ts";
import { changesOf, OpBatch } from "../rows/op-batch.ts";
import { spanOf, spanOfPage } from "../rows/spans.ts";
import { CountedRanges } from "./counted-ranges.ts";
import { RocksCursor } from "./rocks-cursor.ts";
import type { RocksDatabase } from "./rocks-database.ts";
import { RocksIngester } from "./rocks-ingester.ts";
import { RocksPressure } from "./rocks-pressure.ts";
import type { RocksReader } from "./rocks-reader.ts";
import type { SequenceFile } from "./sequence-file.ts";
import type { SizeSamples } from "./size-samples.ts";
import type { StoredSamples } from "./stored-samples.ts";

/** A range with fewer samples is counted instead of estimated. */
const samplesMin = 8;
/** A write that takes longer suppresses the node's heartbeats (R8), so it is logged. */
const slowMs = 1000;

/** The resources that `openRocks` passes to the engine. */
interface Opened {
  readonly db: RocksDatabase;
  readonly blockCache: BlockCache;
  readonly stored: StoredSamples;
  readonly reader: RocksReader;
  readonly sequence: SequenceFile;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly space: () => DiskSpace;
}

/**
 * The RocksDB engine. Batches are written on the main thread and synced in the thread pool with group commit:
 * one sync covers all earlier writes.
 */
export class RocksEngine implements Engine {
  /** The `CachedEngine` in front of this one reports `blockCache` together with its own cache. */
  readonly caches: Caches = noCaches;
  readonly maintenance: Maintenance = {
    sampledRow: (family, key) => this.#samples.find(family, key),
    sampledBytes: ({ family, start, end }) => this.#samples.estimate(family, start, end).bytes,
    blobBytes: (family) => {
      this.#mustNotBeClosed();
      const column = this.#columns[family];
      const total = column.property("rocksdb.live-blob-file-size");
      return { total, garbage: column.property("rocksdb.live-blob-file-garbage-size") };
    },
    reclamation: () => ({ garbageBytes: 0, compactions: 0 }),
    pressure: () => this.#pressure.current,
    flush: (done) => this.#runJob(() => this.#opened.db.flush(), done),
    compact: (range, done) => this.#runJob(() => this.#compact(range), done),
  };
  readonly blockCache: BlockCache;
  readonly reader: RocksReader;
  /** The `FetchingEngine` in front of this one makes reads miss. */
  readonly fetches: Fetches = noFetches;
  readonly #opened: Opened;
  readonly #columns: RocksDatabase["columns"];
  readonly #pressure: RocksPressure;
  readonly #ingester: RocksIngester;
  readonly #samples: SizeSamples;
  /** Exact sizes of small ranges of user rows, which every placement report needs. */
  readonly #counted: CountedRanges = new CountedRanges("data");
  readonly #cursors: Set<RocksCursor> = new Set();
  readonly #callbacks: WriteCallbacks = new WriteCallbacks();
  /** Batches written since the engine was opened. */
  #written = 0;
  #failed = false;
  #syncing: Promise<void> | undefined;
  #closing: Promise<void> | undefined;
  #syncs = 0;

  constructor(opened: Opened) {
    this.#opened = opened;
    this.reader = opened.reader;
    this.#columns = opened.db.columns;
    this.blockCache = opened.blockCache;
    this.#pressure = new RocksPressure(opened.db, opened.clock);
    this.#ingester = new RocksIngester(opened.db);
    this.#samples = opened.stored.samples;
    if (opened.stored.wasThinned)
      this.#runJob(
        () => opened.db.compact("samples", Uint8Array.of(), undefined),
        () => {},
      );
  }

  get syncs(): number {
    return this.#syncs;
  }

  get(family: Family, key: Uint8Array): Uint8Array | undefined {
    this.#mustNotBeClosed();
    return this.#columns[family].get(key);
  }

  getMany(family: Family, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    this.#mustNotBeClosed();
    return keys.map((key) => this.#columns[family].get(key));
  }

  scan(range: Range, options: ScanOptions): Rows {
    this.#mustNotBeClosed();
    return this.#columns[range.family].scan(range, options);
  }

  cursor(ranges: readonly Range[], opened?: () => void): RangeCursor {
    this.#mustNotBeClosed();
    const cursor = new RocksCursor(this.reader, ranges, opened, (closed) => this.#cursors.delete(closed));
    this.#cursors.add(cursor);
    return cursor;
  }

  batch(): Batch {
    return new OpBatch();
  }

  write(batch: Batch, options: WriteOptions, done: Done): void {
    this.#mustNotBeClosed();
    const changes = changesOf(batch).markWritten();
    if (this.#failed) {
      done(stopped());
      return;
    }
    const error = this.#writeNow(changes);
    if (error !== undefined) {
      this.#callbacks.fail(stopped());
      done(error);
      return;
    }
    this.#written += 1;
    this.#pressure.noteWrite(changes.bytes);
    this.#callbacks.add(this.#written, options.sync, done);
    if (options.sync) this.#syncing ??= this.#sync();
  }

  prepareIngest(done: (isPrepared: boolean) => void): void {
    this.write(this.batch(), { sync: true }, (error) => done(error === undefined));
  }

  ingest(page: PackedPage, options: WriteOptions, done: Done): void {
    if (!this.#mayUseThread()) return done(stopped());
    this.#pressure.noteWrite(page.bytes);
    this.#ingester.write(page, (cause) => {
      if (cause !== undefined) return this.#failJob(cause, done);
      if (page.family === "data" && page.size > 0) this.#counted.forget(spanOfPage(page));
      this.#samples.addPage(page);
      this.#opened.stored.thinAfter(page.size);
      this.#saveSamples(options, done);
    });
  }

  erase(range: Range, limit: number, done: EraseDone): void {
    if (!this.#mayUseThread()) return done(stopped());
    this.#ingester.erase(range, limit, (erased) => {
      if (erased instanceof Error) return this.#failJob(erased, done);
      const emptied = erased.rest === undefined ? range : { ...range, end: erased.rest.start };
      this.#pressure.noteWrite(erased.keys.bytes);
      if (range.family === "data") this.#counted.forget(spanOf(emptied));
      const sampledBytes = this.#samples.clear(emptied);
      this.#saveSamples({ sync: false }, (error) => done(error ?? { ...erased, sampledBytes }));
    });
  }

  #mayUseThread(): boolean {
    this.#mustNotBeClosed();
    // The first write of the main thread starts the chain that the thread continues (R116).
    if (this.#opened.db.chain.sequence === 0) this.write(this.batch(), { sync: false }, () => {});
    return !this.#failed;
  }

  /** A write stores the samples of the thread's rows, and its sync covers the thread's writes. */
  #saveSamples(options: WriteOptions, done: Done): void {
    if (options.sync || this.#opened.stored.hasManyUnsaved) this.write(this.batch(), options, done);
    else done();
  }

  approximateSize(range: Range, rows: Pick<Engine, "scan"> = this): RangeSize {
    this.#mustNotBeClosed();
    const { samples, largeBytes, ...estimate } = this.#samples.estimate(range.family, range.start, range.end);
    if (samples >= samplesMin || largeBytes >= countedBytesMax) return estimate;
    const { finished, ...counted } =
      range.family === "data" ? this.#counted.count(rows, range) : countedSize(rows, range);
    if (finished) return counted;
    return { bytes: Math.max(counted.bytes, estimate.bytes), keys: Math.max(counted.keys, estimate.keys) };
  }

  diskSpace(): DiskSpace {
    return this.#opened.space();
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    for (const cursor of this.#cursors) cursor.close();
    const { db, sequence } = this.#opened;
    await Promise.all([this.reader.close(), this.#ingester.close()]);
    await this.#syncing;
    await sequence.close();
    try {
      db.close();
    } catch (error) {
      // After a failure, which the caller already knows, the final flush is expected to fail too.
      if (!this.#failed) throw new StorageError("write_failed", "the database did not close cleanly", error);
    }
  }

  #mustNotBeClosed(): void {
    if (this.#closing !== undefined) throw new StorageError("closed", "the engine is closed");
  }

  async #compact(range: Range): Promise<void> {
    const { family, start, end } = range;
    if (end !== undefined && Buffer.compare(start, end) >= 0) return;
    await this.#opened.db.compact(family, start, end);
    await this.#opened.stored.compact(range);
  }

  #runJob(run: () => Promise<void>, done: Done): void {
    this.#mustNotBeClosed();
    if (this.#failed) {
      done(stopped());
      return;
    }
    run().then(
      () => done(),
      (cause: unknown) => {
        // Closing cancels the job.
        if (this.#closing !== undefined) return done(new StorageError("closed", "the engine is closed"));
        this.#failJob(cause, done);
      },
    );
  }

  #failJob(cause: unknown, done: (error: Error) => void): void {
    const error = this.#fail(cause);
    this.#callbacks.fail(stopped());
    done(error);
  }

  #writeNow(changes: OpBatch): StorageError | undefined {
    const { stored, clock, logger } = this.#opened;
    const startMs = clock.nowMs();
    try {
      this.#noteSizes(changes);
      stored.writeWith((transaction) => this.#fill(changes, transaction));
    } catch (error) {
      return this.#fail(error);
    }
    const tookMs = clock.nowMs() - startMs;
    if (tookMs >= slowMs) logger.warn({ tookMs, bytes: changes.bytes }, "a write was very slow");
    return undefined;
  }

  /** Runs one sync after another while writes wait. Each covers all batches written before its start. */
  async #sync(): Promise<void> {
    const { db, clock, logger, sequence } = this.#opened;
    while (this.#callbacks.hasWaiting) {
      const written = this.#written;
      const linked = db.chain.sequence;
      const startMs = clock.nowMs();
      try {
        await db.sync();
      } catch (error) {
        if (!this.#failed) this.#callbacks.fail(this.#fail(error));
      }
      if (this.#failed) break;
      const tookMs = clock.nowMs() - startMs;
      if (tookMs >= slowMs) logger.warn({ tookMs }, "a sync was very slow");
      this.#syncs += 1;
      sequence.synced(linked);
      this.#callbacks.durable(written);
    }
    this.#syncing = undefined;
  }

  #fail(error: unknown): StorageError {
    this.#failed = true;
    this.#opened.db.noteError(error);
    this.#opened.logger.error({ error }, "a write or its sync failed; this node must stop");
    return new StorageError("write_failed", "a write or its sync failed", error);
  }

  #fill({ families: of, keys, values }: OpBatch, transaction: number): void {
    const columns = this.#columns;
    for (let at = 0; at < keys.length; at++) {
      const family = of[at] as Family;
      const key = keys[at] as Uint8Array;
      const value = values[at];
      if (value === undefined) columns[family].native.removeSync(key, transaction);
      else columns[family].native.putSync(key, value, transaction);
    }
  }

  #noteSizes({ families: of, keys, values }: OpBatch): void {
    for (let at = 0; at < keys.length; at++) {
      const family = of[at] as Family;
      const key = keys[at] as Uint8Array;
      const value = values[at];
      const bytes = value === undefined ? undefined : key.length + value.length;
      if (family === "data") this.#counted.change(key, bytes);
      this.#samples.change(family, key, bytes);
    }
    this.#opened.stored.thinAfter(keys.length);
  }
}
