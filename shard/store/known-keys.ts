/**
 * Keys are user keys with one character per byte, which compare natively in byte order. `unbounded` sorts
 * after all of them.
 * @module
 */
import { partitionPoint } from "#runtime";

export const unbounded = "\u0100";

/** An estimate of the memory per key and per interval, in addition to the characters. */
const keyOverheadBytes = 48;
const intervalOverheadBytes = 256;
/** An interval that grows beyond this is forgotten, which bounds the cost of an insertion. */
const intervalKeysMax = 16_384;

/** The half-open interval [from, to) and every key in it, ascending. */
export interface Interval {
  readonly from: string;
  readonly to: string;
  readonly keys: string[];
}

/** The first keys of a range, in scan order. */
export interface FirstKeys {
  readonly keys: readonly string[];
  /** Where to resume: the next start, or the next end in reverse. Undefined if no further key exists. */
  readonly rest: string | undefined;
}

/** The intervals of one shard's keys that are known completely. They are disjoint and ascending. */
export class KnownKeys {
  readonly #intervals: Interval[] = [];
  #bytes = 0;

  get bytes(): number {
    return this.#bytes;
  }

  /** @returns up to `limit` keys of [from, to); undefined unless they are known to be the first */
  first(from: string, to: string, limit: number, reverse: boolean): FirstKeys | undefined {
    return reverse ? this.#descending(from, to, limit) : this.#ascending(from, to, limit);
  }

  #ascending(from: string, to: string, limit: number): FirstKeys | undefined {
    const keys: string[] = [];
    for (let at = this.#endingAfter(from), known = from; known < to; at++) {
      const interval = this.#intervals[at];
      if (interval === undefined || interval.from > known) return undefined;
      for (let i = countBefore(interval.keys, known); i < interval.keys.length; i++) {
        const key = interval.keys[i] as string;
        if (key >= to) break;
        if (keys.length === limit) return { keys, rest: key };
        keys.push(key);
      }
      known = interval.to;
    }
    return { keys, rest: undefined };
  }

  #descending(from: string, to: string, limit: number): FirstKeys | undefined {
    const keys: string[] = [];
    const last = partitionPoint(this.#intervals, (interval) => interval.to < to);
    for (let at = last, known = to; known > from; at--) {
      const interval = this.#intervals[at];
      if (interval === undefined || interval.to < known || interval.from >= known) return undefined;
      for (let i = countBefore(interval.keys, known) - 1; i >= 0; i--) {
        const key = interval.keys[i] as string;
        if (key < from) break;
        if (keys.length === limit) return { keys, rest: `${key}\0` };
        keys.push(key);
      }
      known = interval.from;
    }
    return { keys, rest: undefined };
  }

  /** The first position from `from` on that no interval covers. */
  gapFrom(from: string): string | undefined {
    let known = from;
    for (let at = this.#endingAfter(from); known < unbounded; at++) {
      const interval = this.#intervals[at];
      if (interval === undefined || interval.from > known) return known;
      known = interval.to;
    }
    return undefined;
  }

  /** Adds the parts of an interval that are not known yet. */
  learn({ from, to, keys }: Interval): void {
    for (let at = this.#endingAfter(from), known = from; known < to; at++) {
      const next = this.#intervals[at];
      if (next !== undefined && next.from <= known) {
        known = next.to;
        continue;
      }
      const end = next === undefined || to < next.from ? to : next.from;
      const gap = {
        from: known,
        to: end,
        keys: keys.slice(countBefore(keys, known), countBefore(keys, end)),
      };
      this.#intervals.splice(at, 0, gap);
      this.#bytes += bytesOf(gap);
      known = end;
    }
  }

  /** Records that a key was written or deleted. */
  change(key: string, exists: boolean): void {
    const at = this.#endingAfter(key);
    const interval = this.#intervals[at];
    if (interval === undefined || interval.from > key) return;
    const { keys } = interval;
    const position = countBefore(keys, key);
    if ((keys[position] === key) === exists) return;
    if (exists) keys.splice(position, 0, key);
    else keys.splice(position, 1);
    this.#bytes += (exists ? 1 : -1) * (key.length + keyOverheadBytes);
    if (keys.length <= intervalKeysMax) return;
    this.#intervals.splice(at, 1);
    this.#bytes -= bytesOf(interval);
  }

  #endingAfter(key: string): number {
    return partitionPoint(this.#intervals, ({ to }) => to <= key);
  }
}

function bytesOf({ from, to, keys }: Interval): number {
  const bounds = from.length + to.length + intervalOverheadBytes;
  return keys.reduce((sum, key) => sum + key.length + keyOverheadBytes, bounds);
}

function countBefore(keys: readonly string[], bound: string): number {
  return partitionPoint(keys, (key) => key < bound);
}
