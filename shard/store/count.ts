import {
  type CountedRange,
  concatBytes,
  encodedKeyOf,
  expiryOfRow,
  keyAfter,
  slotAt,
  slotBoundary,
} from "#proto";
import type { Engine } from "#storage";
import { dataRange, type KeyRange } from "./owned-rows.ts";

const pageRows = 256;
const pageBytes = 256 * 1024;
/** Every row counts as at least this many bytes, so that the limit also bounds the time of a count (R13). */
const rowBytesMin = 64;
const slotMax = 0xffff;

/** Counts the keys of ranges, within one budget of bytes. The result does not depend on how rows are paged (R38). */
export class KeyCounter {
  readonly #rows: Pick<Engine, "scan">;
  readonly #keyspace: number;
  readonly #watermarkMs: number;
  readonly #bytesMax: number;
  /** Keys and values read so far, hidden ones included. */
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
    return this.bytes > this.#bytesMax;
  }

  count({ start, end, keys }: CountedRange): number {
    const keyspace = this.#keyspace;
    if (keys === undefined) return this.#countRun({ keyspace, start, end });
    let count = 0;
    for (let from = start; !this.isOverLimit; ) {
      // Skip to the next slot that has a key, because there may be far more slots than keys.
      const [first] = this.#scan({ keyspace, start: from, end }, 1).rows;
      if (first === undefined) break;
      this.bytes += 2 * rowBytesMin;
      const slot = slotAt(encodedKeyOf(first));
      const boundary = slotBoundary(slot);
      from = slot === slotMax ? end : slotBoundary(slot + 1);
      const runEnd = keys.end.length === 0 ? from : concatBytes(boundary, keys.end);
      count += this.#countRun({ keyspace, start: concatBytes(boundary, keys.start), end: runEnd });
      if (slot === slotMax) break;
    }
    return count;
  }

  #countRun(range: KeyRange): number {
    let count = 0;
    for (let rest = range; !this.isOverLimit; ) {
      const { rows, finished } = this.#scan(rest, pageRows);
      for (let i = 0; i < rows.length; i += 2) {
        const [key, row] = [rows[i] as Uint8Array, rows[i + 1] as Uint8Array];
        this.bytes += Math.max(rowBytesMin, key.length + row.length);
        const expiresMs = expiryOfRow(row);
        if (expiresMs <= this.#watermarkMs) continue;
        this.expiresMs = Math.min(this.expiresMs, expiresMs);
        count += 1;
      }
      const last = rows.at(-2);
      if (finished || last === undefined) break;
      rest = { ...rest, start: keyAfter(encodedKeyOf(last)) };
    }
    return count;
  }

  #scan(range: KeyRange, limit: number): ReturnType<Engine["scan"]> {
    const isEmpty = range.end.length > 0 && Buffer.compare(range.start, range.end) >= 0;
    if (isEmpty) return { rows: [], finished: true };
    return this.#rows.scan(dataRange(range), { limit, maxBytes: pageBytes });
  }
}
