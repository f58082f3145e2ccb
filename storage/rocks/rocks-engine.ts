import binding, { type Column, type Database, type WriteBatch } from "@nxtedition/rocksdb/binding.js";
import { type Clock, invariant, type Logger } from "#runtime";
import type { DiskSpace } from "../disk/free-space.ts";
import {
  type Batch,
  type BlobBytes,
  type Engine,
  type Family,
  families,
  type Range,
  type RangeCursor,
  type Rows,
  type SampledRow,
  type ScanOptions,
} from "../engine.ts";
import { StorageError } from "../errors.ts";
import { OpBatch, useBatch } from "../rows/op-batch.ts";
import { stopped, WriteCallbacks } from "../write-callbacks.ts";
import { CountedRanges } from "./counted-ranges.ts";
import { countedBytesMax, countedSize } from "./counted-size.ts";
import { boundsOf } from "./rocks-bounds.ts";
import { RocksCursor } from "./rocks-cursor.ts";
import type { RocksWal } from "./rocks-wal.ts";
import type { SequenceFile } from "./sequence-file.ts";
import { SizeSamples } from "./size-samples.ts";

/**
 * An internal column family with the size of every sampled row, keyed by family and key. A sample is written in the
 * same batch as its row, so opening the store restores the size estimates without reading all rows.
 */
export const samplesFamily = "samples";

/** A range with fewer samples is counted instead of estimated. */
const samplesMin = 8;
/** Earlier builds sampled more rows. The first write after opening deletes up to this many of those samples. */
const surplusSamplesMax = 100_000;
/** A native batch never shrinks, so one that has grown beyond this size is replaced. */
const keptBatchBytesMax = 4 * 2 ** 20;
/** A write that takes longer suppresses the node's heartbeats (R8), so it is logged. */
const slowMs = 1000;
const highWaterMarkMax = 2 ** 31 - 1;

/** The resources that `openRocks` passes to the engine. */
export interface Opened {
  readonly db: Database;
  readonly columns: Readonly<Record<string, Column>>;
  readonly wal: RocksWal;
  readonly sequence: SequenceFile;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly space: () => DiskSpace;
}

type Refs = Readonly<Record<Family, { readonly column: Column }>>;

/**
 * The RocksDB engine. Batches are written on the main thread and synced in the thread pool with group commit: one sync
 * covers all earlier writes.
 */
export class RocksEngine implements Engine {
  readonly #opened: Opened;
  readonly #columns: Readonly<Record<Family, Column>>;
  readonly #refs: Refs;
  readonly #samplesRef: { readonly column: Column };
  readonly #samples: SizeSamples = new SizeSamples();
  /** Exact sizes of small ranges of user rows, which every placement report needs. */
  readonly #counted: CountedRanges = new CountedRanges(this, "data");
  readonly #cursors: Set<RocksCursor> = new Set();
  #native: WriteBatch = binding.batch_init();
  readonly #callbacks: WriteCallbacks = new WriteCallbacks();
  /** Batches written since the engine was opened. */
  #written = 0;
  #failed = false;
  #syncing: Promise<void> | undefined;
  #closing: Promise<void> | undefined;
  #syncs = 0;

  constructor(opened: Opened) {
    this.#opened = opened;
    const of = (name: string): Column => {
      const column = opened.columns[name];
      invariant(column !== undefined, "a requested column family was not opened");
      return column;
    };
    this.#columns = { raft: of("raft"), data: of("data"), history: of("history"), meta: of("meta") };
    const { raft, data, history, meta } = this.#columns;
    this.#refs = {
      raft: { column: raft },
      data: { column: data },
      history: { column: history },
      meta: { column: meta },
    };
    this.#samplesRef = { column: of(samplesFamily) };
    this.#loadSamples();
  }

  get syncs(): number {
    return this.#syncs;
  }

  get(family: Family, key: Uint8Array): Uint8Array | undefined {
    return this.getMany(family, [key])[0];
  }

  getMany(family: Family, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    this.#mustNotBeClosed();
    if (keys.length === 0) return [];
    try {
      return binding.db_get_many_sync(this.#opened.db, keys, this.#refs[family]);
    } catch (error) {
      throw new StorageError("read_failed", "rows could not be read", error);
    }
  }

  scan(range: Range, options: ScanOptions): Rows {
    this.#mustNotBeClosed();
    const bounds = boundsOf(range);
    const { limit, maxBytes = highWaterMarkMax, reverse = false } = options;
    if (!(limit > 0)) return { rows: [], finished: false };
    if (bounds === undefined) return { rows: [], finished: true };
    const nativeLimit = Math.min(limit, highWaterMarkMax);
    try {
      const page = binding.db_query(this.#opened.db, {
        column: this.#columns[range.family],
        ...bounds,
        limit: nativeLimit,
        reverse,
        highWaterMarkBytes: Math.min(Math.max(0, maxBytes - 1), highWaterMarkMax),
        fillCache: true,
        keyEncoding: "buffer",
        valueEncoding: "buffer",
      });
      return { rows: page.rows, finished: page.finished && page.rows.length < 2 * nativeLimit };
    } catch (error) {
      throw new StorageError("read_failed", "a range could not be read", error);
    }
  }

  cursor(ranges: readonly Range[]): RangeCursor {
    this.#mustNotBeClosed();
    const cursor = new RocksCursor(this.#opened.db, this.#columns, ranges, (closed) =>
      this.#cursors.delete(closed),
    );
    this.#cursors.add(cursor);
    return cursor;
  }

  batch(): Batch {
    return new OpBatch();
  }

  write(batch: Batch, options: { readonly sync: boolean }, done: (error?: Error) => void): void {
    this.#mustNotBeClosed();
    const changes = useBatch(batch);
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
    this.#callbacks.add(this.#written, options.sync, done);
    if (options.sync) this.#syncing ??= this.#sync();
  }

  approximateSize(range: Range): { readonly bytes: number; readonly keys: number } {
    this.#mustNotBeClosed();
    const { samples, largeBytes, ...estimate } = this.#samples.estimate(range.family, range.start, range.end);
    if (samples >= samplesMin || largeBytes >= countedBytesMax) return estimate;
    const { finished, ...counted } =
      range.family === "data" ? this.#counted.count(range) : countedSize(this, range);
    if (finished) return counted;
    return { bytes: Math.max(counted.bytes, estimate.bytes), keys: Math.max(counted.keys, estimate.keys) };
  }

  sampledRow(family: Family, key: Uint8Array): SampledRow | undefined {
    return this.#samples.find(family, key);
  }

  sampledBytes(range: Range): number {
    return this.#samples.estimate(range.family, range.start, range.end).bytes;
  }

  blobBytes(): BlobBytes {
    return { total: 0, garbage: 0 };
  }

  /** This binding can neither flush nor compact, so both only sync. */
  flush(done: (error?: Error) => void): void {
    this.write(this.batch(), { sync: true }, done);
  }

  compact(_range: Range, done: (error?: Error) => void): void {
    this.flush(done);
  }

  diskSpace(): DiskSpace {
    return this.#opened.space();
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    // Close the iterators first: using one after its database is closed would crash the process.
    for (const cursor of this.#cursors) cursor.close();
    const { db, wal, sequence } = this.#opened;
    await this.#syncing;
    await sequence.close();
    await wal.close();
    await new Promise<void>((resolve, reject) => {
      binding.db_close(db, (error) => {
        if (error === null || error === undefined) resolve();
        else reject(new StorageError("write_failed", "the database did not close cleanly", error));
      });
    });
  }

  #mustNotBeClosed(): void {
    if (this.#closing !== undefined) throw new StorageError("closed", "the engine is closed");
  }

  /** Writes into the page cache: RocksDB appends to its WAL before the call returns. */
  #writeNow(changes: OpBatch): StorageError | undefined {
    const { db, clock, logger } = this.#opened;
    const startMs = clock.nowMs();
    try {
      this.#fill(changes);
      binding.batch_write(db, this.#native, { sync: false });
    } catch (error) {
      return this.#fail(error);
    }
    if (changes.bytes > keptBatchBytesMax) this.#native = binding.batch_init();
    else binding.batch_clear(this.#native);
    const tookMs = clock.nowMs() - startMs;
    if (tookMs >= slowMs) logger.warn({ tookMs, bytes: changes.bytes }, "a write was very slow");
    return undefined;
  }

  /** Runs one sync after another while writes are waiting. Each covers all batches written before it started. */
  async #sync(): Promise<void> {
    const { db, wal, clock, logger, sequence } = this.#opened;
    while (this.#callbacks.hasWaiting) {
      const written = this.#written;
      const latest = binding.db_get_latest_sequence(db);
      const startMs = clock.nowMs();
      try {
        await wal.sync();
      } catch (error) {
        if (!this.#failed) this.#callbacks.fail(this.#fail(error));
      }
      if (this.#failed) break;
      const tookMs = clock.nowMs() - startMs;
      if (tookMs >= slowMs) logger.warn({ tookMs }, "a sync was very slow");
      this.#syncs += 1;
      sequence.synced(latest);
      this.#callbacks.durable(written);
    }
    this.#syncing = undefined;
  }

  #fail(error: unknown): StorageError {
    this.#failed = true;
    this.#opened.logger.error({ error }, "a write or its sync failed; this node must stop");
    return new StorageError("write_failed", "a write or its sync failed", error);
  }

  #fill(changes: OpBatch): void {
    const native = this.#native;
    const { families: of, keys, values } = changes;
    for (let at = 0; at < keys.length; at++) {
      const family = of[at] as Family;
      const key = keys[at] as Uint8Array;
      const value = values[at];
      if (value === undefined) binding.batch_del(native, key, this.#refs[family]);
      else binding.batch_put(native, key, value, this.#refs[family]);
      this.#sample(family, key, value);
    }
  }

  #sample(family: Family, key: Uint8Array, value: Uint8Array | undefined): void {
    const bytes = value === undefined ? undefined : key.length + value.length;
    if (family === "data") this.#counted.change(key, bytes);
    const change = this.#samples.change(family, key, bytes);
    if (change === "none") return;
    const sampleKey = Buffer.concat([Buffer.of(families.indexOf(family)), key]);
    if (change === "delete" || bytes === undefined) {
      binding.batch_del(this.#native, sampleKey, this.#samplesRef);
      return;
    }
    const size = Buffer.alloc(4);
    size.writeUInt32BE(bytes);
    binding.batch_put(this.#native, sampleKey, size, this.#samplesRef);
  }

  #loadSamples(): void {
    const options = { ...this.#samplesRef, keyEncoding: "buffer", valueEncoding: "buffer" } as const;
    const iterator = binding.iterator_init(this.#opened.db, options);
    let surplus = 0;
    try {
      for (;;) {
        const { rows, finished } = binding.iterator_nextv_sync(iterator, 1024);
        for (let at = 0; at < rows.length; at += 2) {
          const key = rows[at] as Buffer;
          const family = families[key[0] ?? -1];
          invariant(family !== undefined, "a size sample names an unknown column family");
          const change = this.#samples.change(
            family,
            key.subarray(1),
            (rows[at + 1] as Buffer).readUInt32BE(),
          );
          if (change === "none" && surplus++ < surplusSamplesMax)
            binding.batch_del(this.#native, key, this.#samplesRef);
        }
        if (finished) return;
      }
    } catch (error) {
      throw new StorageError("open_failed", "the size samples cannot be read", error);
    } finally {
      binding.iterator_close(iterator);
    }
  }
}
