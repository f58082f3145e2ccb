/**
 * The index of Raft log entries: rows of `raft` with the big-endian key
 * `[group, 8 bytes][tag][counter, 8 bytes]`. Entries are numerous, arrive in counter order, and are mostly
 * deleted without being read. They therefore stay in the journal, and this index holds only their positions
 * and checksums.
 * @module
 */
import { ofWords, writeSorted } from "#proto";
import type { Range } from "../contract/engine.ts";

const logKeyBytes = 17;
/** Deleted entries leave the front of an array once there are this many and they outnumber live ones. */
const compactMin = 1024;

/** Identifies a log and an entry in it, as safe integers that sort like the key's bytes. */
export interface LogKey {
  readonly log: number;
  readonly counter: number;
}

export interface LogRow extends LogKey {
  /** The position in the journal. */
  readonly position: number;
  /** The checksum of the row. That of its record would need a read of the whole record, up to megabytes. */
  readonly checksum: number;
}

/** Undefined for any other key. A key whose numbers are too large for a log is an ordinary row. */
export function readLogKey(bytes: Uint8Array, at: number, length: number): LogKey | undefined {
  if (length !== logKeyBytes) return undefined;
  const groupHigh = wordAt(bytes, at);
  const counterHigh = wordAt(bytes, at + 9);
  if (groupHigh >= 2 ** 13 || counterHigh >= 2 ** 21) return undefined;
  const log = ofWords(wordAt(bytes, at + 4), groupHigh) * 256 + (bytes[at + 8] as number);
  return { log, counter: ofWords(wordAt(bytes, at + 13), counterHigh) };
}

export function writeLogKey({ log, counter }: LogKey): Buffer {
  const key = Buffer.allocUnsafe(logKeyBytes);
  writeSorted(key, 0, Math.floor(log / 256));
  key[8] = log % 256;
  writeSorted(key, 9, counter);
  return key;
}

/**
 * Converts a bound of a key range to the lowest log key that is not below it. The counter is infinite if the
 * bound lies beyond all entries of the log.
 */
function logBound(bound: Uint8Array): LogKey {
  const bytes = Buffer.alloc(logKeyBytes);
  bytes.set(bound.subarray(0, logKeyBytes));
  const found = readLogKey(bytes, 0, logKeyBytes);
  // A longer bound sorts after the key that is its prefix.
  if (found !== undefined)
    return bound.length > logKeyBytes ? { ...found, counter: found.counter + 1 } : found;
  const group = wordAt(bytes, 0) >= 2 ** 13 ? 2 ** 45 : wordAt(bytes, 0) * 2 ** 32 + wordAt(bytes, 4);
  return { log: group * 256 + (bytes[8] as number), counter: Number.POSITIVE_INFINITY };
}

/** Reads a big-endian u32. */
function wordAt(bytes: Uint8Array, at: number): number {
  const low =
    ((bytes[at + 1] as number) << 16) | ((bytes[at + 2] as number) << 8) | (bytes[at + 3] as number);
  return (bytes[at] as number) * 2 ** 24 + low;
}

const beyond: LogKey = { log: Number.POSITIVE_INFINITY, counter: 0 };

/** Binary search: the first index from `low` whose element is not below `value`. */
function indexOf(sorted: readonly number[], value: number, low: number): number {
  let from = low;
  let to = sorted.length;
  while (from < to) {
    const middle = (from + to) >> 1;
    if ((sorted[middle] as number) < value) from = middle + 1;
    else to = middle;
  }
  return from;
}

/** The entries of one log: ascending counters, and the journal position and checksum of each. */
class LogIndex {
  readonly counters: number[] = [];
  readonly positions: number[] = [];
  readonly checksums: number[] = [];
  /** Array elements before this index are deleted. */
  head = 0;
  /** All entries of this log in the base lie between `baseFrom` and `baseTo`, inclusive. */
  baseFrom = Number.POSITIVE_INFINITY;
  baseTo = -1;

  get isEmpty(): boolean {
    return this.head === this.counters.length && this.baseFrom > this.baseTo;
  }

  mayBeInBase(counter: number): boolean {
    return counter >= this.baseFrom && counter <= this.baseTo;
  }

  /** Index of the first counter not below `counter`. */
  lowerBound(counter: number): number {
    const { counters, head } = this;
    const guess = head + counter - (counters[head] ?? 0);
    return guess >= head && counters[guess] === counter ? guess : indexOf(counters, counter, head);
  }

  rowAt(log: number, at: number): LogRow {
    const counter = this.counters[at] as number;
    return { log, counter, position: this.positions[at] as number, checksum: this.checksums[at] as number };
  }

  put(counter: number, position: number, checksum: number): void {
    const { counters, positions, checksums } = this;
    const at = counter > (counters.at(-1) ?? -1) ? counters.length : this.lowerBound(counter);
    if (at < counters.length && counters[at] !== counter)
      for (const column of [counters, positions, checksums]) column.splice(at, 0, 0);
    counters[at] = counter;
    positions[at] = position;
    checksums[at] = checksum;
  }

  delete(counter: number): void {
    const { counters } = this;
    const at = this.lowerBound(counter);
    if (counters[at] !== counter) return;
    if (at !== this.head) return this.#remove(at, 1);
    this.head += 1;
    if (this.head < compactMin || 2 * this.head < counters.length) return;
    this.#remove(0, this.head);
    this.head = 0;
  }

  #remove(at: number, count: number): void {
    for (const column of [this.counters, this.positions, this.checksums]) column.splice(at, count);
  }
}

/** Tracks whether each log entry is in the journal, and where, or may be in the base. */
export class LogRows {
  readonly #indexes: Map<number, LogIndex> = new Map();
  /** The ids of all logs, sorted. */
  readonly #logs: number[] = [];

  put({ log, counter }: LogKey, position: number, checksum: number): void {
    this.#indexFor(log).put(counter, position, checksum);
  }

  /** @returns true if the base may have this entry */
  delete({ log, counter }: LogKey): boolean {
    const index = this.#indexes.get(log);
    if (index === undefined) return false;
    index.delete(counter);
    const inBase = index.mayBeInBase(counter);
    if (counter === index.baseFrom) index.baseFrom += 1;
    if (index.isEmpty) this.#forget(log);
    return inBase;
  }

  /** Returns the entry's row in the journal, or undefined if it is not there. */
  find({ log, counter }: LogKey): LogRow | undefined {
    const index = this.#indexes.get(log);
    const at = index?.lowerBound(counter) ?? 0;
    return index?.counters[at] === counter ? index.rowAt(log, at) : undefined;
  }

  /** Whether the base may have a live row for this entry. */
  mayBeInBase({ log, counter }: LogKey): boolean {
    return this.#indexes.get(log)?.mayBeInBase(counter) ?? false;
  }

  /** Records that the entry is in the base, because it was just moved or was found there at startup. */
  markInBase({ log, counter }: LogKey): void {
    const index = this.#indexFor(log);
    index.delete(counter);
    index.baseFrom = Math.min(index.baseFrom, counter);
    index.baseTo = Math.max(index.baseTo, counter);
  }

  /** Yields the journal's entries in a key range, in scan order. Valid until the next change. */
  *rows(range: Range, reverse: boolean): Generator<LogRow> {
    const start = logBound(range.start);
    const end = range.end === undefined ? beyond : logBound(range.end);
    const from = indexOf(this.#logs, start.log, 0);
    let to = from;
    while (to < this.#logs.length && (this.#logs[to] as number) <= end.log) to++;
    for (let i = reverse ? to - 1 : from; reverse ? i >= from : i < to; i += reverse ? -1 : 1) {
      const log = this.#logs[i] as number;
      const index = this.#indexes.get(log) as LogIndex;
      const low = log === start.log ? index.lowerBound(start.counter) : index.head;
      const high = log === end.log ? index.lowerBound(end.counter) : index.counters.length;
      for (let at = reverse ? high - 1 : low; reverse ? at >= low : at < high; at += reverse ? -1 : 1) {
        yield index.rowAt(log, at);
      }
    }
  }

  /** Yields the entries before `position` in the journal. The index may change during the iteration. */
  *before(position: number): Generator<LogRow> {
    for (const log of [...this.#logs]) {
      const index = this.#indexes.get(log) ?? new LogIndex();
      const found: LogRow[] = [];
      for (let at = index.head; at < index.positions.length; at++)
        if ((index.positions[at] as number) < position) found.push(index.rowAt(log, at));
      yield* found;
    }
  }

  #indexFor(log: number): LogIndex {
    const known = this.#indexes.get(log);
    if (known !== undefined) return known;
    const index = new LogIndex();
    this.#indexes.set(log, index);
    this.#logs.splice(indexOf(this.#logs, log, 0), 0, log);
    return index;
  }

  #forget(log: number): void {
    this.#indexes.delete(log);
    this.#logs.splice(indexOf(this.#logs, log, 0), 1);
  }
}
