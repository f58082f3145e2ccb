import {
  type CountedRange,
  compareBytes,
  concatBytes,
  encodedKeyOf,
  expiryOfRow,
  inRange,
  type KeyBounds,
  keyAfter,
  slotAt,
  slotBoundary,
  slotBytes,
  txnSlotsMax,
} from "#proto";
import type { Engine } from "#storage";
import { dataRange, type KeyRange } from "./owned-rows.ts";

const pageRows = 256;
const pageBytes = 256 * 1024;
/** Every row counts as at least this many bytes, so that the limit also bounds the time of a count (R13). */
const rowBytesMin = 64;
/** What an occupied slot counts as in a range without `countsSlots`. It is part of the log's meaning (R11). */
const slotCostBytes = 128;
/** A seek costs about as much as reading this many rows. */
const rowsPerSeek = 8;
const slotMax = 0xffff;

/** Counts the keys of ranges, within limits of bytes and slots. The result does not depend on paging (R38). */
export class KeyCounter {
  readonly #rows: Pick<Engine, "scan">;
  readonly #keyspace: number;
  readonly #watermarkMs: number;
  readonly #bytesMax: number;
  /** The occupied slots that were searched. */
  #slots = 0;
  /** The keys and values in the ranges so far, hidden ones included. */
  bytes = 0;
  /** The earliest end of a TTL among the counted keys, in ms since 1970. */
  expiresMs: number = Number.POSITIVE_INFINITY;

  /** @param watermarkMs - rows whose TTL ends at or before it are not counted (R26) */
  constructor(rows: Pick<Engine, "scan">, keyspace: number, watermarkMs: number, bytesMax: number) {
    this.#rows = rows;
    this.#keyspace = keyspace;
    this.#watermarkMs = watermarkMs;
    this.#bytesMax = bytesMax;
  }

  /** Once this is true, counts are incomplete. */
  get isOverLimit(): boolean {
    return this.bytes > this.#bytesMax || this.#slots > txnSlotsMax;
  }

  count({ start, end, keys, countsSlots }: CountedRange): number {
    const range = { keyspace: this.#keyspace, start, end };
    return keys === undefined ? this.#countRun(range) : this.#countSlots(range, keys, countsSlots === true);
  }

  #countRun(range: KeyRange): number {
    let count = 0;
    for (let rest = range; !this.isOverLimit; ) {
      const { rows, finished } = this.#scan(rest, pageRows);
      for (let i = 0; i < rows.length; i += 2)
        count += this.#take(rows[i] as Uint8Array, rows[i + 1] as Uint8Array);
      const last = rows.at(-2);
      if (finished || last === undefined) break;
      rest = { ...rest, start: keyAfter(encodedKeyOf(last)) };
    }
    return count;
  }

  /**
   * Counts the user keys in `keys`, in every slot of a hash keyspace. Where slots have few other keys, it reads through
   * them in long pages. Where they have many, it seeks past them.
   */
  #countSlots(range: KeyRange, keys: KeyBounds, countsSlots: boolean): number {
    let count = 0;
    let slot = -1;
    let limit = 1;
    for (let start: Uint8Array | undefined = range.start; start !== undefined && !this.isOverLimit; ) {
      const { rows, finished } = this.#scan({ ...range, start }, limit);
      let needed = 0;
      for (let i = 0; i < rows.length; i += 2) {
        const key = encodedKeyOf(rows[i] as Uint8Array);
        const isFirst = slotAt(key) !== slot;
        const isSelected = inRange(key.subarray(slotBytes), keys.start, keys.end);
        if (isFirst && countsSlots) this.#slots += 1;
        else if (isFirst) this.bytes += slotCostBytes;
        if (isSelected) count += this.#take(rows[i] as Uint8Array, rows[i + 1] as Uint8Array);
        if (isFirst || isSelected) needed += 1;
        slot = slotAt(key);
      }
      const last = rows.at(-2);
      start = finished || last === undefined ? undefined : nextNeeded(encodedKeyOf(last), keys);
      limit = rows.length / 2 > rowsPerSeek * needed ? 1 : Math.min(2 * limit, pageRows);
    }
    return count;
  }

  /** @returns 1 if the row counts, and 0 if it is hidden */
  #take(key: Uint8Array, row: Uint8Array): number {
    this.bytes += Math.max(rowBytesMin, key.length + row.length);
    const expiresMs = expiryOfRow(row);
    if (expiresMs <= this.#watermarkMs) return 0;
    this.expiresMs = Math.min(this.expiresMs, expiresMs);
    return 1;
  }

  #scan(range: KeyRange, limit: number): ReturnType<Engine["scan"]> {
    const isEmpty = range.end.length > 0 && Buffer.compare(range.start, range.end) >= 0;
    if (isEmpty) return { rows: [], finished: true };
    return this.#rows.scan(dataRange(range), { limit, maxBytes: pageBytes });
  }
}

/** The first position after `key` that can be in `keys` or start a slot; undefined after the last slot. */
function nextNeeded(key: Uint8Array, keys: KeyBounds): Uint8Array | undefined {
  const [slot, userKey] = [slotAt(key), key.subarray(slotBytes)];
  if (compareBytes(userKey, keys.start) < 0) return concatBytes(slotBoundary(slot), keys.start);
  if (inRange(userKey, keys.start, keys.end)) return keyAfter(key);
  return slot === slotMax ? undefined : slotBoundary(slot + 1);
}
