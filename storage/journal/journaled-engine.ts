import type { Clock, Random } from "#runtime";
import type { Batch, Engine, Family, Range, RangeCursor, Rows, ScanOptions } from "../engine.ts";
import { StorageError } from "../errors.ts";
import { type Change, overlaid, pageBytes, pageOf, restOf, rowsOf } from "../rows/merged-rows.ts";
import { OpBatch, rewriteOf, useBatch } from "../rows/op-batch.ts";
import { stopped, WriteCallbacks } from "../write-callbacks.ts";
import { logsInBase } from "./base-logs.ts";
import type { JournalFiles } from "./files.ts";
import { Journal } from "./journal.ts";
import { type JournalLimits, journalLimits } from "./limits.ts";
import { Memtable } from "./memtable.ts";
import { MergedCursor } from "./merged-cursor.ts";
import { mergedSize } from "./merged-size.ts";
import { replay } from "./replay.ts";
import { rowHeaderBytes, writeRow } from "./rows.ts";
import { WriteBehind } from "./write-behind.ts";

/** Rows that nobody wants synced wait for others to leave with, up to so many bytes. */
const unsentBytesMax = 128 * 1024;

export interface JournaledOptions {
  readonly files: JournalFiles;
  readonly clock: Clock;
  readonly random: Random;
  /** For tests and simulation: small ones have all happen often. */
  readonly limits?: JournalLimits;
  /**
   * A row that every replay must write to the base. The engine writes it again whenever it settles a file. The caller
   * writes it once after opening, because an earlier build may have settled all its copies (ADR 18).
   */
  readonly pinned?: { readonly family: Family; readonly key: Uint8Array };
}

/**
 * Keeps an engine's contract with a journal of its own, and brings rows to `base` later, those that live so long; ADR 5
 * tells why a crash finds all whole. A base that had no journal before just has an empty one.
 */
export class JournaledEngine implements Engine {
  readonly #base: Engine;
  readonly #journal: Journal;
  readonly #memtable: Memtable;
  readonly #behind: WriteBehind;
  readonly #pinned: JournaledOptions["pinned"];
  readonly #callbacks: WriteCallbacks = new WriteCallbacks();
  #failed = false;
  #closing: Promise<void> | undefined;
  #onIdle: (() => void) | undefined;

  /** @throws StorageError `truncated_recovery` where something is missing that was synced (R7) */
  constructor(base: Engine, options: JournaledOptions) {
    const { files, clock, random, limits = journalLimits } = options;
    this.#base = base;
    this.#pinned = options.pinned;
    const logs = logsInBase(base);
    const recovered = replay(base, files, logs);
    const onDurable = (): void => this.#durable();
    const onError = (error: Error): void => this.#fail(error);
    this.#journal = new Journal({ files, clock, random, limits, onDurable, onError }, recovered);
    this.#memtable = new Memtable(this.#journal, logs, random.below(2 ** 32) | 0);
    const settle = (before: number): void => this.#settle(before);
    this.#behind = new WriteBehind(this.#journal, this.#memtable, base, limits, { onError, settle });
  }

  /** Records synced since the opening. */
  get syncs(): number {
    return this.#journal.syncs;
  }

  get(family: Family, key: Uint8Array): Uint8Array | undefined {
    this.#mustNotBeClosed();
    const value = this.#memtable.get(family, key);
    return value === undefined ? this.#base.get(family, key) : (value ?? undefined);
  }

  getMany(family: Family, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    this.#mustNotBeClosed();
    const values = keys.map((key) => this.#memtable.get(family, key));
    const unknown = keys.filter((_, at) => values[at] === undefined);
    const older = unknown.length === 0 ? [] : this.#base.getMany(family, unknown);
    let next = 0;
    return values.map((value) => (value === undefined ? older[next++] : (value ?? undefined)));
  }

  scan(range: Range, options: ScanOptions): Rows {
    this.#mustNotBeClosed();
    const page = this.#base.scan(range, options);
    if (!(options.limit > 0)) return page;
    const changes = this.#changesOver(range, page, options);
    return changes === undefined ? page : pageOf(this.#merged(range, page, changes, options), options);
  }

  /** Changes of the keys that a page of the base covers: of others there may be thousands. */
  #changesOver(range: Range, page: Rows, { reverse = false }: ScanOptions): Iterable<Change> | undefined {
    const rest = restOf(range, page, reverse);
    if (rest === undefined) return this.#memtable.changes(range, reverse);
    const covered = reverse ? { ...range, start: rest.end } : { ...range, end: rest.start };
    return this.#memtable.changes(covered as Range, reverse);
  }

  /** The base's rows with changes over them, page by page from the first on. */
  *#merged(range: Range, first: Rows, over: Iterable<Change>, options: ScanOptions): Generator<Change> {
    const { limit, reverse = false } = options;
    yield* overlaid(rowsOf(first), over, reverse);
    for (let rest = restOf(range, first, reverse); rest !== undefined; ) {
      const page: Rows = this.#base.scan(rest, { limit, maxBytes: pageBytes, reverse });
      yield* overlaid(rowsOf(page), this.#changesOver(rest, page, options) ?? [], reverse);
      rest = restOf(rest, page, reverse);
    }
  }

  cursor(ranges: readonly Range[]): RangeCursor {
    this.#mustNotBeClosed();
    const merged = ranges.map((range) => ({
      family: range.family,
      base: this.#base.cursor([range]),
      changes: [...(this.#memtable.changes(range, false) ?? [])].map(({ text, key, value }) => ({
        text,
        key,
        value,
      })),
    }));
    return new MergedCursor(merged, () => this.#mustNotBeClosed());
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
    const journal = this.#journal;
    if (changes.size > 0) this.#append(changes);
    this.#callbacks.add(journal.head, options.sync, done);
    if (options.sync || journal.unsentBytes >= unsentBytesMax) journal.flush();
  }

  approximateSize(range: Range): { readonly bytes: number; readonly keys: number } {
    this.#mustNotBeClosed();
    return mergedSize(this, this.#base, this.#memtable, range, this.#behind.backlogBytes);
  }

  diskSpace(): { readonly freeBytes: number; readonly totalBytes: number } {
    return this.#base.diskSpace();
  }

  /** Makes all durable; rows that the base does not have yet come back with the next opening. */
  close(): Promise<void> {
    this.#closing ??= new Promise((resolve, reject) => {
      this.#onIdle = () => this.#journal.close(() => this.#base.close().then(resolve, reject));
      if (!this.#failed && this.#journal.unsentBytes > 0) this.#journal.flush();
      this.#noteIdle();
    });
    return this.#closing;
  }

  #mustNotBeClosed(): void {
    if (this.#closing !== undefined) throw new StorageError("closed", "the engine is closed");
  }

  /** Into the tail of the journal, from where reads find it. */
  #append(changes: OpBatch): void {
    const { families, keys, values, size, bytes } = changes;
    const chunk = this.#journal.room(bytes + size * rowHeaderBytes);
    const from = this.#journal.head - chunk.start;
    let at = from;
    for (let i = 0; i < size; i++) {
      const end = writeRow(chunk, at, families[i] as Family, keys[i] as Uint8Array, values[i]);
      this.#memtable.note(chunk, at, chunk.start + at);
      at = end;
    }
    this.#journal.wrote(at - from);
  }

  /** The pinned row is appended first, so any record that carries the new boundary is recovered together with the row. */
  #settle(before: number): void {
    if (this.#failed || this.#closing !== undefined) return;
    if (this.#pinned !== undefined) this.#append(rewriteOf(this, this.#pinned.family, this.#pinned.key));
    this.#journal.settled = before;
  }

  #durable(): void {
    this.#callbacks.durable(this.#journal.durable);
    // Whoever waited goes first.
    if (!this.#failed) this.#behind.step();
    this.#noteIdle();
  }

  #fail(cause: Error): void {
    if (this.#failed) return;
    this.#failed = true;
    this.#callbacks.fail(new StorageError("write_failed", "a write or its sync failed", cause));
    this.#noteIdle();
  }

  #noteIdle(): void {
    const run = this.#onIdle;
    if (run === undefined || (!this.#failed && this.#journal.durable < this.#journal.head)) return;
    this.#onIdle = undefined;
    run();
  }
}
