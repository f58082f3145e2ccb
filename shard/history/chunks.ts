import type { GroupId } from "#proto";
import type { Engine, OverlayBatch } from "#storage";
import {
  bytesBeforeChunk,
  changesOfChunk,
  chunkRow,
  encodeChunk,
  extendChunk,
  fromOfChunk,
  historyRange,
  type Noted,
  revisionOf,
} from "../store/change-log.ts";
import { allRows } from "../store/ranges.ts";

/**
 * A chunk below this gets what comes next, too, and is written anew: rows that are overwritten soon cost the journal some
 * bytes, and RocksDB nothing.
 */
const openBytes = 1_024;
/** A chunk ends with the change that reaches this. */
const chunkBytes = 2 ** 20;
/** The newest chunks are found by name: a scan costs a hundred times as much, and most questions are for these. */
const recentMax = 1_024;
/** Looked at in one go when old ones are to go (R13), and of bytes twice as much as has come since the last time. */
const sliceRows = 256;
const sliceBytes = 2 ** 20;

/** Of a chunk: where it begins, and how much there was before it. */
interface Place {
  readonly from: number;
  readonly bytesBefore: number;
}

/** The rows of a shard's history on this node: written at the new end, cleared at the old one. */
export class Chunks {
  readonly #group: GroupId;
  readonly #engine: Engine;
  /** The revision of the newest change; 0 where there is none. */
  #last = 0;
  /** Of all chunks there ever were. */
  #bytes = 0;
  /** The newest chunk, while more fits into it. */
  #open: { readonly row: Uint8Array; readonly chunk: Uint8Array } | undefined;
  /** Where the newest chunks begin: all from the first of these on. */
  #recent: number[] = [];
  /** The oldest ones, as far as they were looked at, which was when there were `#bytesLooked`. */
  #oldest: Place[] = [];
  #bytesLooked = 0;
  /** Where the newest one begins, the last one that was looked at, and the last one that is gone. */
  #newest = 0;
  #looked = 0;
  #cleared = 0;

  constructor(group: GroupId, engine: Engine) {
    this.#group = group;
    this.#engine = engine;
  }

  get isEmpty(): boolean {
    return this.#newest <= this.#cleared;
  }

  /** Reads anew where they end. @throws ProtocolError */
  load(): void {
    const [row, chunk] = this.#engine.scan(historyRange(this.#group), { limit: 1, reverse: true }).rows;
    const last = chunk === undefined ? undefined : [...changesOfChunk(chunk)].at(-1);
    this.#last = last?.revision ?? 0;
    this.#bytes = chunk === undefined ? 0 : bytesBeforeChunk(chunk) + chunk.length;
    this.#newest = row === undefined ? 0 : fromOfChunk(row);
    this.#open = undefined;
    this.#recent = [];
    this.#oldest = [];
    this.#bytesLooked = this.#bytes;
    this.#looked = 0;
    this.#cleared = 0;
  }

  /** @param since - where history begins: nothing is missing between that and the first of `changes` */
  add(changes: readonly Noted[], since: number, tx: OverlayBatch): void {
    let [from, bytes] = [0, 0];
    for (let at = 0; at < changes.length; at++) {
      const change = changes[at] as Noted;
      if (change.kind === "put") bytes += change.value.length;
      if (bytes < chunkBytes && at < changes.length - 1) continue;
      const isAll = from === 0 && at === changes.length - 1;
      this.#write(isAll ? changes : changes.slice(from, at + 1), since, tx);
      this.#last = revisionOf(change);
      [from, bytes] = [at + 1, 0];
    }
  }

  #write(changes: readonly Noted[], since: number, tx: OverlayBatch): void {
    const open = this.#open;
    const row = open?.row ?? this.#begin(Math.max(this.#last, since));
    const chunk = open === undefined ? encodeChunk(this.#bytes, changes) : extendChunk(open.chunk, changes);
    tx.put("history", row, chunk);
    this.#bytes += chunk.length - (open?.chunk.length ?? 0);
    this.#open = chunk.length < openBytes ? { row, chunk } : undefined;
  }

  #begin(from: number): Uint8Array {
    this.#newest = from;
    this.#recent.push(from);
    if (this.#recent.length > recentMax) this.#recent.splice(0, recentMax / 2);
    return chunkRow(this.#group, from);
  }

  /**
   * Clears those that end before `oldest`, and what is more than `keepBytes`. The newest one stays: it says up to where
   * nothing is missing.
   */
  trim(oldest: number, keepBytes: number, tx: OverlayBatch): void {
    this.#clear(
      ({ bytesBefore }, next) =>
        next !== undefined && (next.from < oldest || this.#bytes - bytesBefore > keepBytes),
      tx,
    );
  }

  /** Clears a slice of all there are. */
  clear(tx: OverlayBatch): void {
    this.#open = undefined;
    this.#clear(() => true, tx);
  }

  /** @param mayGo - told of the one behind it, too */
  #clear(mayGo: (old: Place, next: Place | undefined) => boolean, tx: OverlayBatch): void {
    if (this.#oldest.length < 2 && this.#looked < this.#newest) this.#look();
    let gone = 0;
    for (const old of this.#oldest) {
      if (!mayGo(old, this.#oldest[gone + 1])) break;
      tx.delete("history", chunkRow(this.#group, old.from));
      this.#cleared = old.from;
      gone += 1;
    }
    if (gone > 0) this.#oldest.splice(0, gone);
  }

  /** Those that are written in this very turn are not seen yet, and need not be. */
  #look(): void {
    const rest = { ...historyRange(this.#group), start: chunkRow(this.#group, this.#looked + 1) };
    const maxBytes = sliceBytes + 2 * (this.#bytes - this.#bytesLooked);
    this.#bytesLooked = this.#bytes;
    const { rows } = this.#engine.scan(rest, { limit: sliceRows, maxBytes });
    for (let i = 0; i < rows.length; i += 2) {
      const [row, chunk] = [rows[i] as Uint8Array, rows[i + 1] as Uint8Array];
      this.#looked = fromOfChunk(row);
      this.#oldest.push({ from: this.#looked, bytesBefore: bytesBeforeChunk(chunk) });
    }
  }

  /** Those that have changes behind `revision`, in order, and what else is in them: as they are between two turns. */
  *behind(revision: number): Generator<{ readonly from: number; readonly chunk: Uint8Array }> {
    if (revision >= this.#last) return;
    const first = this.#recent.findLastIndex((from) => from <= revision);
    if (first < 0) {
      const range = historyRange(this.#group);
      const before = { ...range, end: chunkRow(this.#group, revision + 1) };
      const [start = range.start] = this.#engine.scan(before, { limit: 1, reverse: true }).rows;
      for (const [row, chunk] of allRows(this.#engine, { ...range, start }))
        yield { from: fromOfChunk(row), chunk };
      return;
    }
    for (const from of this.#recent.slice(first)) {
      const chunk = this.#engine.get("history", chunkRow(this.#group, from));
      if (chunk !== undefined) yield { from, chunk };
    }
  }
}
