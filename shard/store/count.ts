import {
  type CountedRange,
  compareBytes,
  concatBytes,
  encodedKeyOf,
  expiryOfRow,
  inRange,
  type KeyBounds,
  keyAfter,
  noBytes,
  slotAt,
  slotBoundary,
  slotBytes,
  txnSlotsMax,
} from "#proto";
import { type Engine, type Rows, type ScanOptions, withReadAhead } from "#storage";
import { dataRange, type KeyRange } from "./owned-rows.ts";
import { readSlotsAhead } from "./slot-spans.ts";

const pageRows = 256;
/** The second row shows whether a longer page would save seeks. */
const pageRowsMin = 2;
const pageBytes = 256 * 1024;
/** Every row counts as at least this many bytes, so that the limit also bounds the time of a count (R13). */
const rowBytesMin = 64;
/** What an occupied slot counts as in a range without `countsSlots`. Part of the log's meaning (R11). */
const slotCostBytes = 128;
/** A seek costs about as much as reading this many rows. */
const rowsPerSeek = 8;
const slotMax = 0xffff;

/** Counts the keys of ranges, within limits of bytes and slots. The result is independent of paging (R38). */
export class KeyCounter {
  readonly #rows: Pick<Engine, "scan">;
  readonly #keyspace: number;
  readonly #watermarkMs: number;
  readonly #bytesMax: number;
  /** The searches of a slot that have ended at a key outside the range. Each costs at most one seek. */
  slots = 0;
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
    return this.bytes > this.#bytesMax || this.slots > txnSlotsMax;
  }

  count({ start, end, keys, countsSlots }: CountedRange): number {
    const range = { keyspace: this.#keyspace, start, end };
    return keys === undefined ? this.#countRun(range) : this.#countSlots(range, keys, countsSlots === true);
  }

  #countRun(range: KeyRange): number {
    let count = 0;
    for (let rest = range; !this.isOverLimit;) {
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
   * Counts the user keys in `keys`, in every slot of a hash keyspace. Where slots have few other keys, it
   * reads through them in long pages. Where they have many, it seeks past them. It ignores the rows that a
   * seek would have passed, so both ways have the same result.
   */
  #countSlots(range: KeyRange, keys: KeyBounds, countsSlots: boolean): number {
    // Without `countsSlots`, every occupied slot must be found, which takes a second seek.
    const slotStart = countsSlots ? keys.start : noBytes;
    /** The next needed row is the first from this user key of this slot on. */
    let slot = slotAt(range.start);
    let from = slotStart;
    let unread = range.start;
    const scan = (part: KeyRange, options: ScanOptions): Rows => this.#rows.scan(dataRange(part), options);
    let chargedSlot = -1;
    let count = 0;
    for (let limit = pageRowsMin; slot <= slotMax && !this.isOverLimit;) {
      const next = concatBytes(slotBoundary(slot), from);
      const start = compareBytes(next, unread) > 0 ? next : unread;
      const { rows, finished } = withReadAhead(
        () => this.#scan({ ...range, start }, limit),
        () =>
          readSlotsAhead(scan, { ...range, start }, keys.start, {
            slots: slot - slotAt(range.start),
            rows: count,
          }),
      );
      let needed = 0;
      for (let i = 0; i < rows.length; i += 2) {
        const key = encodedKeyOf(rows[i] as Uint8Array);
        const at = slotAt(key);
        const userKey = key.subarray(slotBytes);
        if (at < slot || (at === slot && compareBytes(userKey, from) < 0)) continue;
        needed += 1;
        if (!countsSlots && at !== chargedSlot) this.bytes += slotCostBytes;
        chargedSlot = at;
        const isSelected = inRange(userKey, keys.start, keys.end);
        if (isSelected) count += this.#take(rows[i] as Uint8Array, rows[i + 1] as Uint8Array);
        else if (countsSlots) this.slots += 1;
        const isPast = !isSelected && compareBytes(userKey, keys.start) >= 0;
        slot = isPast ? at + 1 : at;
        from = isPast ? slotStart : keys.start;
      }
      const last = rows.at(-2);
      if (finished || last === undefined) break;
      unread = keyAfter(encodedKeyOf(last));
      // Each needed row after the first has saved a seek.
      limit = rows.length / 2 > rowsPerSeek * (needed - 1) ? pageRowsMin : Math.min(2 * limit, pageRows);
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
