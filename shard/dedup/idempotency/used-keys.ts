import { createHash } from "node:crypto";
import {
  ByteReader,
  ByteWriter,
  FieldReader,
  keyAfter,
  metaTags,
  noBytes,
  readIntegers,
  type ShardDescriptor,
} from "#proto";
import type { OverlayBatch, Rows } from "#storage";
import { usedKeysRange } from "../../store/owned-rows.ts";
import type { RowSource } from "../../store/ranges.ts";
import type { RowWriter } from "../../store/state-rows.ts";
import { rowsPerRecord, sliceBytes, sliceRowsMax, sliceRowsMin } from "./sweep-limits.ts";
import { RecordWindow } from "./window.ts";

/** Only the idempotency keys of one data key can collide, so 96 bits suffice. */
const hashBytes = 12;
const writer = new ByteWriter();

/**
 * The row that takes the place of a record: `tag | keyspace | escaped key | hash of the idempotency key` →
 * `u64 shard clock of the record, µs`. It is ordered by user key, like the record.
 */
export function usedKeyRow(recordRow: Uint8Array, id: Uint8Array): Uint8Array {
  const hash = createHash("sha256").update(id).digest().subarray(0, hashBytes);
  const row = Buffer.concat([recordRow.subarray(0, recordRow.length - id.length), hash]);
  row[0] = metaTags.shardUsedKeys;
  return row;
}

function timeOfRow(value: Uint8Array): number {
  return new ByteReader(value, "used idempotency key").u64();
}

/**
 * The idempotency keys without a time that a shard has recorded within the retention (R69). Nothing in such a
 * key shows that it is old, so a hash replaces its record when that is evicted. The hashes are rows, with a
 * sweep of their own. Memory holds only a histogram, which counts the keys from their first use.
 */
export class UsedKeys {
  readonly #window: RecordWindow = new RecordWindow();
  /** The sweep has deleted the hashes up to this time. */
  #sweptMicros = 0;
  /** The window's cutoff when the current pass started. */
  #passMicros = 0;
  /** The next row to sweep; empty between two passes. */
  #sweepRow: Uint8Array = noBytes;
  /** The number of rows that the sweep still owes. */
  #dueRows = 0;

  /** Starts with the keys of a window of records. An empty bucket covers those that await the sweep. */
  static of({ buckets, cutoffMicros }: RecordWindow): UsedKeys {
    const keys = new UsedKeys();
    keys.#window.load([cutoffMicros, 0, ...buckets], 0);
    return keys;
  }

  /** Whether there is neither a key to expire nor a row to sweep. */
  get isIdle(): boolean {
    return this.#window.buckets.length === 0 && !this.#hasExpiredRows;
  }

  /** Whether the hash of a key was stored after `agedMicros`. */
  has(tx: Pick<OverlayBatch, "get">, row: Uint8Array, agedMicros: number): boolean {
    const value = tx.get("meta", row);
    return value !== undefined && timeOfRow(value) > agedMicros;
  }

  isFull(keysMax: number, agedMicros: number): boolean {
    return this.#window.countAfter(agedMicros) >= keysMax;
  }

  /** Counts a new key. */
  add(clockMicros: number): void {
    this.#window.add(clockMicros, 1);
    this.addDueRows(rowsPerRecord);
  }

  addDueRows(rows: number): void {
    this.#dueRows += rows;
  }

  /** Stores the hash of a key whose record, of the time `atMicros`, is being deleted. */
  keep(tx: RowWriter, row: Uint8Array, atMicros: number): void {
    if (atMicros <= this.#window.cutoffMicros) return;
    writer.u64(atMicros);
    tx.put("meta", row, writer.take());
  }

  /** Only age expires a key, never the count. */
  expire(agedMicros: number): void {
    this.#window.shrink(agedMicros, Number.POSITIVE_INFINITY);
  }

  /**
   * Deletes a slice of the expired hashes, if one is due.
   * @returns whether the state has changed
   */
  sweep(tx: OverlayBatch, shard: ShardDescriptor): boolean {
    if (this.#dueRows < sliceRowsMin) return false;
    if (!this.#hasExpiredRows) {
      this.#dueRows = 0;
      return true;
    }
    const limit = Math.min(this.#dueRows, sliceRowsMax);
    this.#dueRows -= limit;
    const { cutoffMicros } = this.#window;
    if (this.#sweepRow.length === 0) this.#passMicros = cutoffMicros;
    const { rows, finished } = this.#readSlice(tx, shard, limit);
    for (let i = 0; i < rows.length; i += 2)
      if (timeOfRow(rows[i + 1] as Uint8Array) <= cutoffMicros) tx.delete("meta", rows[i] as Uint8Array);
    const last = rows.at(-2);
    this.#sweepRow = finished || last === undefined ? noBytes : keyAfter(last);
    if (this.#sweepRow.length === 0) this.#sweptMicros = this.#passMicros;
    return true;
  }

  /** Reads what `sweep` will read after an entry that adds up to `moreRows` to its debt (R101). */
  prefetchSweep(rows: RowSource, shard: ShardDescriptor, moreRows: number, agedMicros: number): void {
    const dueRows = this.#dueRows + moreRows;
    if (dueRows < sliceRowsMin) return;
    if (this.#hasExpiredRows || this.#window.mayShrink(agedMicros, Number.POSITIVE_INFINITY))
      this.#readSlice(rows, shard, Math.min(dueRows, sliceRowsMax));
  }

  get #hasExpiredRows(): boolean {
    return this.#window.cutoffMicros > this.#sweptMicros;
  }

  #readSlice(rows: RowSource, shard: ShardDescriptor, limit: number): Rows {
    const range = usedKeysRange(shard);
    const start = this.#sweepRow.length === 0 ? range.start : this.#sweepRow;
    return rows.scan({ ...range, start }, { limit, maxBytes: sliceBytes });
  }

  /**
   * Leaves this shard an equal share of the count, for a split into `shards`. If each side counted all keys,
   * every split and merge would double the count, until the shard rejected new keys.
   */
  divide(shards: number): void {
    this.#window.divide(shards);
    this.#sweepRow = noBytes;
  }

  absorb(other: UsedKeys): void {
    this.#window.absorb(other.#window);
    this.#sweptMicros = Math.min(this.#sweptMicros, other.#sweptMicros);
    this.#sweepRow = noBytes;
  }

  /** The stored form. */
  fields(): readonly unknown[] {
    const { cutoffMicros, buckets } = this.#window;
    return [this.#sweptMicros, this.#passMicros, this.#sweepRow, this.#dueRows, cutoffMicros, buckets];
  }

  /** @throws ProtocolError */
  static from(fields: unknown): UsedKeys {
    const f = new FieldReader(fields, "used idempotency keys");
    const keys = new UsedKeys();
    keys.#sweptMicros = f.integer();
    keys.#passMicros = f.integer();
    keys.#sweepRow = f.bytes();
    keys.#dueRows = f.integer();
    const cutoffMicros = f.integer();
    keys.#window.load(readIntegers(f), cutoffMicros);
    return keys;
  }
}
