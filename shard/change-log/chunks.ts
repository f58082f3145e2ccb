import { invariant } from "#runtime";
import { type Engine, type OverlayBatch, type Rows, whenFetched, withReadAhead } from "#storage";
import {
  bytesBeforeChunk,
  type ChunkRows,
  changesOfChunk,
  chunkStartOf,
  encodeChunk,
  extendChunk,
  type LoggedChange,
  revisionOf,
} from "../store/change-log.ts";
import { allRows } from "../store/ranges.ts";

/**
 * A smaller chunk is rewritten with the next changes appended. A row that is soon overwritten costs some
 * journal bytes, but never reaches RocksDB.
 */
const openBytes = 1_024;
/** A chunk ends with the change that reaches this size. */
const chunkBytes = 2 ** 20;
/** The newest chunks are read by key: most requests are for them, and a scan costs 100 times as much. */
const recentMax = 1_024;
/** Limits of a scan for old chunks (R13). The byte limit grows by twice the bytes written since the last. */
const sliceRows = 256;
const sliceBytes = 2 ** 20;
const sliceBytesMax = 12 * 2 ** 20;

/** A chunk's starting revision, and the bytes of all earlier chunks. */
interface ChunkStart {
  readonly from: number;
  readonly bytesBefore: number;
}

/** The chunks of a replica's change log: appended at the new end and trimmed at the old end. */
export class Chunks {
  readonly #rows: ChunkRows;
  readonly #engine: Engine;
  /** The revision of the newest change, or 0. */
  #last = 0;
  /** Total bytes of all chunks ever written. */
  #bytes = 0;
  /** The newest chunk, while it can be extended. */
  #open: { readonly row: Uint8Array; readonly chunk: Uint8Array } | undefined;
  /** The starting revisions of the newest chunks, without gaps. */
  #recent: number[] = [];
  /** The oldest chunks scanned so far, and the value of `#bytes` at the last scan. */
  #oldest: ChunkStart[] = [];
  #bytesAtLastScan = 0;
  #isScanning = false;
  /** The starting revisions of the newest chunk, the last scanned one and the last deleted one. */
  #newest = 0;
  #scanned = 0;
  #cleared = 0;

  constructor(rows: ChunkRows, engine: Engine) {
    this.#rows = rows;
    this.#engine = engine;
  }

  get isEmpty(): boolean {
    return this.#newest <= this.#cleared;
  }

  /**
   * Reloads the position of the last chunk.
   * @throws ProtocolError
   */
  load(): void {
    const [row, chunk] = this.#engine.scan(this.#rows.range(), { limit: 1, reverse: true }).rows;
    const last = chunk === undefined ? undefined : [...changesOfChunk(chunk)].at(-1);
    this.#last = last?.revision ?? 0;
    this.#bytes = chunk === undefined ? 0 : bytesBeforeChunk(chunk) + chunk.length;
    this.#newest = row === undefined ? 0 : chunkStartOf(row);
    this.#open = undefined;
    this.#recent = [];
    this.#oldest = [];
    this.#bytesAtLastScan = this.#bytes;
    this.#scanned = 0;
    this.#cleared = 0;
  }

  /** @param since - the start of the history; no change is missing between it and `changes` */
  add(changes: readonly LoggedChange[], since: number, tx: OverlayBatch): void {
    let from = 0;
    let bytes = 0;
    let previous = 0;
    for (const [at, change] of changes.entries()) {
      const revision = revisionOf(change);
      invariant(revision >= previous, "the change log is written in revision order (R25)");
      previous = revision;
      bytes += change.row.length + ("value" in change ? change.value.length : 0);
      if (bytes < chunkBytes && at < changes.length - 1) continue;
      this.#write(changes.slice(from, at + 1), since, tx);
      this.#last = revision;
      from = at + 1;
      bytes = 0;
    }
  }

  #write(changes: readonly LoggedChange[], since: number, tx: OverlayBatch): void {
    const open = this.#open;
    const row = open?.row ?? this.#startChunk(Math.max(this.#last, since));
    const chunk = open === undefined ? encodeChunk(this.#bytes, changes) : extendChunk(open.chunk, changes);
    tx.put("history", row, chunk);
    this.#bytes += chunk.length - (open?.chunk.length ?? 0);
    this.#open = chunk.length < openBytes ? { row, chunk } : undefined;
  }

  #startChunk(from: number): Uint8Array {
    this.#newest = from;
    this.#recent.push(from);
    if (this.#recent.length > recentMax) this.#recent.splice(0, recentMax / 2);
    return this.#rows.rowOf(from);
  }

  /**
   * Deletes chunks that end before `oldest` or exceed `keepBytes`. The newest chunk is kept, because it
   * records how far the history is complete.
   */
  trim(oldest: number, keepBytes: number, tx: OverlayBatch): void {
    this.#clear(
      ({ bytesBefore }, next) =>
        next !== undefined && (next.from < oldest || this.#bytes - bytesBefore > keepBytes),
      tx,
    );
  }

  /** Deletes a slice of the chunks, whatever their age. */
  clear(tx: OverlayBatch): void {
    this.#open = undefined;
    this.#clear(() => true, tx);
  }

  #clear(mayDelete: (old: ChunkStart, next: ChunkStart | undefined) => boolean, tx: OverlayBatch): void {
    if (this.#oldest.length < 2 && this.#scanned < this.#newest) this.#scanOldest();
    let deleted = 0;
    for (const old of this.#oldest) {
      if (!mayDelete(old, this.#oldest[deleted + 1])) break;
      tx.delete("history", this.#rows.rowOf(old.from));
      this.#cleared = old.from;
      deleted += 1;
    }
    if (deleted > 0) this.#oldest.splice(0, deleted);
  }

  /**
   * Chunks written in this turn are not visible yet, and are not needed. The trimming is not replicated, so
   * chunks that must be fetched are deleted by a later checkpoint (R101).
   */
  #scanOldest(): void {
    if (this.#isScanning) return;
    this.#isScanning = true;
    const maxBytes = Math.min(sliceBytes + 2 * (this.#bytes - this.#bytesAtLastScan), sliceBytesMax);
    this.#bytesAtLastScan = this.#bytes;
    const read = (): Rows => {
      const rest = { ...this.#rows.range(), start: this.#rows.rowOf(this.#scanned + 1) };
      return this.#engine.scan(rest, { limit: sliceRows, maxBytes });
    };
    whenFetched(this.#engine.fetches, `trim ${this.#rows.group}`, read, (page) => this.#addOldest(page));
  }

  #addOldest({ rows }: Rows): void {
    this.#isScanning = false;
    for (let i = 0; i < rows.length; i += 2) {
      const row = rows[i] as Uint8Array;
      const chunk = rows[i + 1] as Uint8Array;
      this.#scanned = chunkStartOf(row);
      this.#oldest.push({ from: this.#scanned, bytesBefore: bytesBeforeChunk(chunk) });
    }
  }

  /** Yields, in order, the chunks that hold changes after `revision`. Call only between turns. */
  *after(revision: number): Generator<{ readonly from: number; readonly chunk: Uint8Array }> {
    if (revision >= this.#last) return;
    const first = this.#recent.findLastIndex((from) => from <= revision);
    if (first < 0) {
      const range = this.#rows.range();
      const before = { ...range, end: this.#rows.rowOf(revision + 1) };
      const [start = range.start] = this.#engine.scan(before, { limit: 1, reverse: true }).rows;
      for (const [row, chunk] of allRows(this.#engine, { ...range, start }))
        yield { from: chunkStartOf(row), chunk };
      return;
    }
    for (const from of this.#recent.slice(first)) {
      const start = this.#rows.rowOf(from);
      const chunk = withReadAhead(
        () => this.#engine.get("history", start),
        () => this.#engine.scan({ ...this.#rows.range(), start }, { limit: sliceRows, maxBytes: sliceBytes }),
      );
      if (chunk !== undefined) yield { from, chunk };
    }
  }
}
