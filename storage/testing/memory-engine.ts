import { type Cancel, type Clock, invariant } from "#runtime";
import {
  type Batch,
  type Caches,
  type CursorDone,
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
  type WritePressure,
} from "../contract/engine.ts";
import { StorageError } from "../contract/errors.ts";
import { type Fetches, noFetches } from "../contract/fetch.ts";
import { stopped } from "../contract/write-callbacks.ts";
import { noPressure, writeRateOf } from "../limits/write-pressure.ts";
import { keyText } from "../rows/key-text.ts";
import { changesOf, OpBatch } from "../rows/op-batch.ts";
import { SortedMap } from "../rows/sorted-map.ts";
import { eraseByWrite, ingestByWrite } from "./by-write.ts";
import type { MemoryDisk, Row, SlowTables, Undo } from "./memory-disk.ts";

export interface MemoryOptions {
  /** Required if the disk's `syncDelayMs` can be above 0. */
  readonly clock?: Clock;
}

/** Opens an engine on a simulated disk. @throws StorageError `locked` if another engine has it open */
export function openMemory(disk: MemoryDisk, options: MemoryOptions = {}): Engine {
  return new MemoryEngine(disk, options.clock);
}

/** A write whose `done` has not run. */
interface Pending {
  readonly sync: boolean;
  readonly done: Done;
  /** The batch's sequence number. A sync makes all batches up to it durable. */
  readonly upTo: number;
  /** When the sync completes. Meaningless if `sync` is false. */
  readonly atMs: number;
}

/** The in-memory engine. Like a real one, it may lose unsynced writes in a crash (see `MemoryDisk`). */
class MemoryEngine implements Engine {
  readonly fetches: Fetches = noFetches;
  readonly caches: Caches = noCaches;
  readonly maintenance: Maintenance = {
    sampledRow: (family, key) => {
      const value = this.get(family, key);
      return value === undefined ? undefined : { bytes: key.length + value.length, oneIn: 1 };
    },
    sampledBytes: (range) => this.approximateSize(range).bytes,
    blobBytes: () => ({ total: 0, garbage: 0 }),
    reclamation: () => ({ garbageBytes: 0, compactions: 0 }),
    pressure: () => this.#pressure(),
    // There are no logs, so only the effect on durability remains.
    flush: (done) => this.write(this.batch(), { sync: true }, done),
    // A deleted row frees its space at once. Like a real compaction, this takes time, can fail, and syncs.
    compact: (_range, done) => this.maintenance.flush(done),
  };
  readonly #disk: MemoryDisk;
  readonly #clock: Clock | undefined;
  #state: "open" | "failed" | "closed" = "open";
  /** Outstanding writes, oldest first; callbacks run in this order. */
  readonly #pending: Pending[] = [];
  #timer: Cancel | undefined;
  /** Completion times of the sync in flight and of the queued one; 0 if none is queued. */
  #syncEndMs = 0;
  #nextSyncEndMs = 0;
  #accepted = 0;
  #durable = 0;
  #syncs = 0;
  /** The bytes that slow tables had yet to absorb at the last write. */
  #debt = { bytes: 0, atMs: 0 };

  constructor(disk: MemoryDisk, clock: Clock | undefined) {
    this.#disk = disk;
    this.#clock = clock;
    disk.attach({ crashed: () => this.#die() });
  }

  get syncs(): number {
    return this.#syncs;
  }

  get(family: Family, key: Uint8Array): Uint8Array | undefined {
    return this.#rows(family).get(keyText(key))?.value;
  }

  getMany(family: Family, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    return keys.map((key) => this.get(family, key));
  }

  scan(range: Range, options: ScanOptions): Rows {
    const { limit, maxBytes = Number.POSITIVE_INFINITY, reverse = false } = options;
    const page = takeRows(this.#rows(range.family), textRange(range), reverse, limit, maxBytes);
    return { rows: page.rows, finished: page.finished };
  }

  cursor(ranges: readonly Range[], opened?: () => void): RangeCursor {
    const views = ranges.map((range) => {
      const { start, end } = textRange(range);
      const view = new SortedMap<Row>(() => 0);
      this.#rows(range.family).walk(start, end, false, (text, row) => view.set(text, row) === undefined);
      return { family: range.family, view, start, end };
    });
    opened?.();
    return new MemoryCursor(views, () => this.#mustNotBeClosed());
  }

  batch(): Batch {
    return new OpBatch();
  }

  write(batch: Batch, options: WriteOptions, done: Done): void {
    this.#mustNotBeClosed();
    const changes = changesOf(batch).markWritten();
    if (this.#state === "failed") {
      this.#finish({ sync: false, done, upTo: 0, atMs: 0 }, stopped());
      return;
    }
    const { faults } = this.#disk;
    if (faults.failWrites || changes.bytes > this.#disk.freeBytes) {
      const why = faults.failWrites ? "input/output error" : "no space left on device";
      this.#state = "failed";
      this.#finish({ sync: false, done, upTo: 0, atMs: 0 }, new StorageError("write_failed", why));
      return;
    }
    this.#apply(changes);
    const debtBytes =
      faults.slowTables === undefined ? 0 : this.#debtBytes(faults.slowTables) + changes.bytes;
    this.#debt = { bytes: debtBytes, atMs: debtBytes > 0 ? (this.#clock?.nowMs() ?? 0) : 0 };
    this.#accepted += 1;
    const delayMs = options.sync ? faults.syncDelayMs() : 0;
    const pending = {
      sync: options.sync,
      done,
      upTo: this.#accepted,
      atMs: this.#completionMs(options.sync, delayMs),
    };
    if (this.#pending.length === 0 && !(delayMs > 0)) {
      this.#complete(pending);
      return;
    }
    this.#pending.push(pending);
    this.#arm();
  }

  prepareIngest(done: (isPrepared: boolean) => void): void {
    this.write(this.batch(), { sync: true }, (error) => done(error === undefined));
  }

  ingest(page: PackedPage, options: WriteOptions, done: Done): void {
    ingestByWrite(this, page, options, done);
  }

  erase(range: Range, limit: number, done: EraseDone): void {
    eraseByWrite(this, range, limit, done);
  }

  approximateSize(range: Range): RangeSize {
    const { start, end } = textRange(range);
    const { count, weight } = this.#rows(range.family).measure(start, end);
    return { bytes: weight, keys: count };
  }

  diskSpace(): DiskSpace {
    return { freeBytes: this.#disk.freeBytes, totalBytes: this.#disk.totalBytes };
  }

  /** Syncs everything, runs the pending callbacks and releases the disk. */
  close(): Promise<void> {
    if (this.#state === "closed") return Promise.resolve();
    for (let next = this.#pending.shift(); next !== undefined; next = this.#pending.shift())
      this.#complete(next);
    this.#timer?.();
    if (this.#state === "open") this.#disk.sync(this.#disk.unsyncedBatches);
    this.#state = "closed";
    this.#disk.detach();
    return Promise.resolve();
  }

  #debtBytes({ bytesPerS }: SlowTables): number {
    const elapsedMs = (this.#clock?.nowMs() ?? 0) - this.#debt.atMs;
    return Math.max(0, this.#debt.bytes - (bytesPerS * elapsedMs) / 1000);
  }

  /** Writes slow down from half of the debt's limit. */
  #pressure(): WritePressure {
    const { slowTables } = this.#disk.faults;
    if (slowTables === undefined) return noPressure;
    const pendingBytes = this.#debtBytes(slowTables);
    const debtShare = Math.min(1, Math.max(0, (2 * pendingBytes) / slowTables.debtBytesMax - 1));
    const bytesPerS = writeRateOf(debtShare, 4 * slowTables.debtBytesMax);
    return { ...noPressure, debtShare, pendingBytes, bytesPerS };
  }

  #rows(family: Family): SortedMap<Row> {
    this.#mustNotBeClosed();
    return this.#disk.rows[family];
  }

  #mustNotBeClosed(): void {
    if (this.#state === "closed") throw new StorageError("closed", "the engine is closed");
  }

  #die(): void {
    this.#timer?.();
    this.#pending.length = 0;
    this.#state = "closed";
  }

  #apply(changes: OpBatch): void {
    const undo: Undo = [];
    for (let at = 0; at < changes.keys.length; at++) {
      const family = changes.families[at] as Family;
      const key = changes.keys[at] as Uint8Array;
      const value = changes.values[at];
      const text = keyText(key);
      const rows = this.#disk.rows[family];
      const old = value === undefined ? rows.delete(text) : rows.set(text, { key, value });
      undo.push({ family, text, old });
    }
    this.#disk.noteUnsynced(undo);
  }

  /**
   * Returns when a write completes, modelling group commit: one sync is in flight at a time, and the writes
   * that arrive meanwhile share the next one. An unsynced write still waits for the writes before it.
   */
  #completionMs(sync: boolean, delayMs: number): number {
    if (this.#clock === undefined) {
      invariant(!(delayMs > 0), "a disk with slow syncs needs a clock");
      return 0;
    }
    const nowMs = this.#clock.nowMs();
    if (!sync) return this.#pending.at(-1)?.atMs ?? nowMs;
    if (nowMs >= this.#syncEndMs) {
      this.#syncEndMs = this.#nextSyncEndMs > nowMs ? this.#nextSyncEndMs : nowMs + delayMs;
      const isNew = this.#nextSyncEndMs <= nowMs;
      this.#nextSyncEndMs = 0;
      if (isNew) return this.#syncEndMs;
    }
    if (this.#nextSyncEndMs === 0) this.#nextSyncEndMs = this.#syncEndMs + delayMs;
    return this.#nextSyncEndMs;
  }

  #arm(): void {
    const next = this.#pending[0];
    if (this.#timer !== undefined || next === undefined || this.#clock === undefined) return;
    if (next.atMs === Number.POSITIVE_INFINITY) return;
    this.#timer = this.#clock.after(next.atMs - this.#clock.nowMs(), () => {
      this.#timer = undefined;
      this.#completeDue();
    });
  }

  /** Completes the pending writes that are due, in order. */
  #completeDue(): void {
    const nowMs = this.#clock?.nowMs() ?? 0;
    for (let next = this.#pending[0]; next !== undefined && next.atMs <= nowMs; next = this.#pending[0]) {
      this.#pending.shift();
      this.#complete(next);
    }
    this.#arm();
  }

  #complete(pending: Pending): void {
    if (this.#state === "failed") {
      this.#finish(pending, stopped());
      return;
    }
    if (!pending.sync) {
      this.#finish(pending);
      return;
    }
    if (this.#disk.faults.failSyncs) {
      this.#state = "failed";
      this.#finish(pending, new StorageError("write_failed", "input/output error at sync"));
      return;
    }
    this.#disk.sync(pending.upTo - this.#durable);
    this.#durable = pending.upTo;
    this.#syncs += 1;
    this.#finish(pending);
  }

  #finish(pending: Pending, error?: Error): void {
    if (error === undefined) pending.done();
    else pending.done(error);
  }
}

interface TextRange {
  readonly start: string;
  readonly end: string | undefined;
}

function textRange(range: Range): TextRange {
  return { start: keyText(range.start), end: range.end && keyText(range.end) };
}

interface Page extends Rows {
  readonly rows: Uint8Array[];
  /** The last key of the page; undefined if the page is empty. */
  readonly last: string | undefined;
}

function takeRows(
  from: SortedMap<Row>,
  range: TextRange,
  reverse: boolean,
  limit: number,
  maxBytes: number,
): Page {
  const rows: Uint8Array[] = [];
  let bytes = 0;
  let last: string | undefined;
  let finished = limit > 0;
  if (limit > 0) {
    from.walk(range.start, range.end, reverse, (text, row) => {
      rows.push(row.key, row.value);
      last = text;
      bytes += row.key.length + row.value.length;
      finished = rows.length < 2 * limit && bytes < maxBytes;
      return finished;
    });
  }
  return { rows, finished, last };
}

interface RangeView extends TextRange {
  readonly family: Family;
  readonly view: SortedMap<Row>;
}

class MemoryCursor implements RangeCursor {
  readonly #views: RangeView[];
  readonly #mustBeOpen: () => void;
  #closed = false;
  /** The key at which the current view resumes. */
  #from: string | undefined;

  constructor(views: RangeView[], mustBeOpen: () => void) {
    this.#views = views;
    this.#mustBeOpen = mustBeOpen;
  }

  next(limit: number, maxBytes: number, done: CursorDone): void {
    invariant(limit > 0, "the row limit of a cursor must be positive");
    this.#mustBeOpen();
    if (this.#closed) throw new StorageError("closed", "the cursor is closed");
    for (let view = this.#views[0]; view !== undefined; view = this.#views[0]) {
      const range = { start: this.#from ?? view.start, end: view.end };
      const page = takeRows(view.view, range, false, limit, maxBytes);
      this.#from = page.last === undefined ? undefined : `${page.last}\0`;
      if (page.finished) {
        this.#views.shift();
        this.#from = undefined;
      }
      if (page.rows.length > 0) return done({ family: view.family, rows: page.rows });
    }
    done("end");
  }

  close(): void {
    this.#closed = true;
    this.#views.length = 0;
  }
}
