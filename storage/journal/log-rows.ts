/**
 * Rows of `raft` whose keys are `[group, 8 bytes][tag][counter, 8 bytes]`, big-endian: entries of logs. They come
 * in the order of their counters, are many, and most are deleted before anybody reads them: so they stay in the
 * journal, and here is only where.
 * @module
 */
import { ofWords, writeSorted } from "#proto";
import type { Range } from "../engine.ts";

const logKeyBytes = 17;
/** Entries that went from the front of an array are cut off when there are so many, and more than are left. */
const goneMin = 1024;

/** Which log, and where in it: safe integers that sort as the keys' bytes do. */
export interface LogKey {
  readonly log: number;
  readonly counter: number;
}

export interface LogRow extends LogKey {
  /** In the journal. */
  readonly position: number;
}

/** Undefined for any other key; one with numbers beyond those of logs is an ordinary row, too. */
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
 * The lowest log key that is not below `bound`: what bounds a range of keys bounds one of log keys. Beyond all of
 * them the counter is infinite.
 */
function logBound(bound: Uint8Array): LogKey {
  const bytes = Buffer.alloc(logKeyBytes);
  bytes.set(bound.subarray(0, logKeyBytes));
  const found = readLogKey(bytes, 0, logKeyBytes);
  // A longer bound sorts behind the key that it begins with.
  if (found !== undefined)
    return bound.length > logKeyBytes ? { ...found, counter: found.counter + 1 } : found;
  const group = wordAt(bytes, 0) >= 2 ** 13 ? 2 ** 45 : wordAt(bytes, 0) * 2 ** 32 + wordAt(bytes, 4);
  return { log: group * 256 + (bytes[8] as number), counter: Number.POSITIVE_INFINITY };
}

/** Four bytes, big-endian. */
function wordAt(bytes: Uint8Array, at: number): number {
  const low =
    ((bytes[at + 1] as number) << 16) | ((bytes[at + 2] as number) << 8) | (bytes[at + 3] as number);
  return (bytes[at] as number) * 2 ** 24 + low;
}

const beyond: LogKey = { log: Number.POSITIVE_INFINITY, counter: 0 };

/** Index of the first of `sorted` that is not below `value`, from `low` on. */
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

/** One log's rows: counters ascending, and the position of each. */
class Series {
  readonly counters: number[] = [];
  readonly positions: number[] = [];
  /** Entries before it are gone. */
  head = 0;
  /** The base has rows of the log at most from here to there. */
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

  put(counter: number, position: number): void {
    const { counters, positions } = this;
    const at = counter > (counters.at(-1) ?? -1) ? counters.length : this.lowerBound(counter);
    if (at === counters.length) {
      counters.push(counter);
      positions.push(position);
    } else if (counters[at] === counter) positions[at] = position;
    else {
      counters.splice(at, 0, counter);
      positions.splice(at, 0, position);
    }
  }

  delete(counter: number): void {
    const { counters, positions } = this;
    const at = this.lowerBound(counter);
    if (counters[at] !== counter) return;
    if (at !== this.head) {
      counters.splice(at, 1);
      positions.splice(at, 1);
      return;
    }
    this.head += 1;
    if (this.head < goneMin || 2 * this.head < counters.length) return;
    counters.splice(0, this.head);
    positions.splice(0, this.head);
    this.head = 0;
  }
}

/** Where the entries of all logs are: in the journal, or in the base. */
export class LogRows {
  readonly #series: Map<number, Series> = new Map();
  /** The logs in order. */
  readonly #logs: number[] = [];

  put({ log, counter }: LogKey, position: number): void {
    this.#of(log).put(counter, position);
  }

  /** @returns whether the base may have a row of the key */
  delete({ log, counter }: LogKey): boolean {
    const series = this.#series.get(log);
    if (series === undefined) return false;
    series.delete(counter);
    const inBase = series.mayBeInBase(counter);
    if (counter === series.baseFrom) series.baseFrom += 1;
    if (series.isEmpty) this.#forget(log);
    return inBase;
  }

  /** Position in the journal; undefined where it has no row of the key. */
  find({ log, counter }: LogKey): number | undefined {
    const series = this.#series.get(log);
    const at = series?.lowerBound(counter) ?? 0;
    return series?.counters[at] === counter ? series.positions[at] : undefined;
  }

  /** Whether the base may have a row that is not deleted. */
  mayBeInBase({ log, counter }: LogKey): boolean {
    return this.#series.get(log)?.mayBeInBase(counter) ?? false;
  }

  /** The base has the row now, or had it at the opening. */
  inBase({ log, counter }: LogKey): void {
    const series = this.#of(log);
    series.delete(counter);
    series.baseFrom = Math.min(series.baseFrom, counter);
    series.baseTo = Math.max(series.baseTo, counter);
  }

  /** Entries in the journal with keys in a range, in order or turned round. Valid until the next change. */
  *rows(range: Range, reverse: boolean): Generator<LogRow> {
    const start = logBound(range.start);
    const end = range.end === undefined ? beyond : logBound(range.end);
    const from = indexOf(this.#logs, start.log, 0);
    let to = from;
    while (to < this.#logs.length && (this.#logs[to] as number) <= end.log) to++;
    for (let i = reverse ? to - 1 : from; reverse ? i >= from : i < to; i += reverse ? -1 : 1) {
      const log = this.#logs[i] as number;
      const series = this.#series.get(log) as Series;
      const low = log === start.log ? series.lowerBound(start.counter) : series.head;
      const high = log === end.log ? series.lowerBound(end.counter) : series.counters.length;
      for (let at = reverse ? high - 1 : low; reverse ? at >= low : at < high; at += reverse ? -1 : 1) {
        yield { log, counter: series.counters[at] as number, position: series.positions[at] as number };
      }
    }
  }

  /** Rows that stand in the journal before `position`; there may be changes between them. */
  *before(position: number): Generator<LogRow> {
    for (const log of [...this.#logs]) {
      const { counters, positions, head } = this.#series.get(log) ?? new Series();
      const found: LogRow[] = [];
      for (let at = head; at < positions.length; at++) {
        const row = positions[at] as number;
        if (row < position) found.push({ log, counter: counters[at] as number, position: row });
      }
      yield* found;
    }
  }

  #of(log: number): Series {
    const known = this.#series.get(log);
    if (known !== undefined) return known;
    const series = new Series();
    this.#series.set(log, series);
    this.#logs.splice(indexOf(this.#logs, log, 0), 0, log);
    return series;
  }

  #forget(log: number): void {
    this.#series.delete(log);
    this.#logs.splice(indexOf(this.#logs, log, 0), 1);
  }
}
