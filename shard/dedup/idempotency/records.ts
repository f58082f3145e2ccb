import {
  encode,
  FieldReader,
  type Fingerprint,
  type GroupId,
  type IdempotencyLimits,
  type IdempotencyRejection,
  initialIdempotencyLimits,
  keyAfter,
  noBytes,
  type ShardDescriptor,
  timeOfId,
} from "#proto";
import type { Engine, OverlayBatch, Rows } from "#storage";
import { idempotencyRange } from "../../store/owned-rows.ts";
import type { RowSource } from "../../store/ranges.ts";
import { type RowsCopy, type RowWriter, stateParts, stateRow } from "../../store/state-rows.ts";
import { aheadMsMax, type EntryTime, TimeWatermark } from "../time-watermark.ts";
import { countedBytes, LargeResults } from "./large-results.ts";
import { decodeRecord, encodeRecord, idOfRow } from "./record-row.ts";
import { RecordWindow } from "./window.ts";

/** A request with an idempotency key, `id`. */
export interface IdempotentRequest {
  readonly row: Uint8Array;
  readonly id: Uint8Array;
  readonly fingerprint: Fingerprint;
}

/** The shard's clock and the leader's wall clock at an entry, in µs. */
export interface Clocks {
  readonly clockMicros: number;
  readonly wallMicros: number;
}

/** `done`: the request was applied, with this response. `rejected`: the key must not be used. */
export type KnownKey =
  | { readonly kind: "done"; readonly response: Uint8Array }
  | { readonly kind: "rejected"; readonly reason: IdempotencyRejection };

const format = 1;
/** Rows swept for each new record. More than one, so that expired rows do not accumulate. */
const rowsPerRecord = 4;
/** Rows swept for each minute of the shard's clock, even without new records. */
const rowsPerMinute = 4_096;
/** Limits of the sweep for one entry (R13). */
const sliceRowsMin = 256;
const sliceRowsMax = 1_024;
const sliceBytes = 2 ** 20;

/**
 * A shard's idempotency records (ADR 9). The records themselves are rows. This class tracks which of them
 * have expired, sweeps those, and keeps a low watermark: an id up to that time may have had a record that is
 * now deleted, so it is rejected. The state depends only on the applied entries (R38).
 */
export class IdempotencyRecords {
  readonly #row: Uint8Array;
  readonly #window: RecordWindow = new RecordWindow();
  readonly #large: LargeResults = new LargeResults();
  #limits: IdempotencyLimits = initialIdempotencyLimits;
  /** The latest time in the id of a deleted record. */
  readonly #lowWatermark = new TimeWatermark();
  /** The time of the entry that is being applied. */
  #time: EntryTime | undefined;
  /** Rows up to this time are deleted, except those whose ids carry a later time. */
  #sweptMicros = 0;
  /** The next row to sweep; empty between two passes. */
  #sweepRow: Uint8Array = noBytes;
  /** The window's cutoff when the current pass started. */
  #passCutoffMicros = 0;
  /** The number of rows that the sweep still owes. */
  #dueRows = 0;
  /** The most that a recent record has added to `#dueRows`. A hint for the prefetch, not replicated. */
  #recentRowsPerRecord = rowsPerRecord;
  #isDirty = false;

  constructor(group: GroupId) {
    this.#row = stateRow(group, stateParts.idempotency);
  }

  get limits(): IdempotencyLimits {
    return this.#limits;
  }

  /** How far back the records are complete, in µs; undefined if the shard has never had one. */
  retainedMicros(clockMicros: number): number | undefined {
    const { cutoffMicros, buckets } = this.#window;
    if (cutoffMicros === 0 && buckets.length === 0) return undefined;
    return Math.min(this.#limits.keepMs * 1_000, clockMicros - cutoffMicros);
  }

  beginEntry(time: EntryTime | undefined, isFrozen: boolean): void {
    this.#time = time;
    if (time !== undefined && !isFrozen && this.#lowWatermark.follow(time.wallMicros)) this.#isDirty = true;
  }

  /** Returns undefined if the request is new and may be applied. */
  find(
    tx: Pick<OverlayBatch, "get">,
    { row, id, fingerprint }: IdempotentRequest,
    now: Clocks,
  ): KnownKey | undefined {
    const value = tx.get("meta", row);
    const record = value && decodeRecord(value);
    if (record !== undefined && record.atMicros > this.#expiredMicros(now.clockMicros)) {
      const isSame =
        record.fingerprint.length === fingerprint.length &&
        record.fingerprint.checksum === fingerprint.checksum;
      if (!isSame) return { kind: "rejected", reason: "conflict" };
      if (this.#large.hasExpired(record)) return { kind: "rejected", reason: "expired" };
      return { kind: "done", response: record.response };
    }
    const createdMs = timeOfId(id);
    if (createdMs === undefined) return undefined;
    const time = this.#time;
    if (createdMs * 1_000 > (time?.wallMicros ?? now.clockMicros) + aheadMsMax * 1_000) {
      // `ahead` tells the caller that no attempt was applied.
      const mayBeRetry =
        time !== undefined && (record !== undefined || this.#lowWatermark.mayCover(createdMs));
      return { kind: "rejected", reason: mayBeRetry ? "expired" : "ahead" };
    }
    // Use the wall clock: the shard's clock may have jumped ahead of all clients, and never goes back (R25).
    const nowMs = (time?.steadyMicros ?? now.wallMicros) / 1_000;
    const lowWatermarkMs = Math.max(this.#lowWatermark.ms, nowMs - this.#limits.keepMs);
    return record !== undefined || createdMs <= lowWatermarkMs
      ? { kind: "rejected", reason: "expired" }
      : undefined;
  }

  record(
    tx: RowWriter,
    { row, fingerprint }: IdempotentRequest,
    response: Uint8Array,
    clockMicros: number,
  ): void {
    tx.put("meta", row, encodeRecord({ atMicros: clockMicros, fingerprint, response }));
    const units = Math.floor(response.length / countedBytes);
    const apart = this.#limits.separatesResults === true ? units : 0;
    this.#window.add(clockMicros, 1 + units - apart);
    if (apart > 0) this.#large.window.add(clockMicros, apart);
    const dueRows = rowsPerRecord * (1 + apart);
    this.#dueRows += dueRows;
    this.#recentRowsPerRecord = Math.max(dueRows, this.#recentRowsPerRecord - 1);
    this.#shrink(clockMicros);
  }

  setLimits(limits: IdempotencyLimits, clockMicros: number): void {
    this.#limits = this.#limits.separatesResults === true ? { ...limits, separatesResults: true } : limits;
    this.#shrink(clockMicros);
  }

  /** Called about once a minute of the shard's clock, so that records expire even if no new ones arrive. */
  age(clockMicros: number): void {
    if (this.#window.buckets.length === 0 && !this.#hasExpiredRows) return;
    this.#dueRows += rowsPerMinute;
    this.#shrink(clockMicros);
  }

  /** Deletes a slice of the expired rows, if one is due. Called for each entry. */
  sweep(tx: OverlayBatch, shard: ShardDescriptor): void {
    if (this.#dueRows < sliceRowsMin) return;
    this.#isDirty = true;
    if (!this.#hasExpiredRows) {
      this.#dueRows = 0;
      return;
    }
    const limit = Math.min(this.#dueRows, sliceRowsMax);
    this.#dueRows -= limit;
    if (this.#sweepRow.length === 0) {
      this.#passCutoffMicros = this.#window.cutoffMicros;
      this.#large.startPass();
    }
    this.#sweepSlice(tx, shard, limit);
  }

  /**
   * Reads what `sweep` will read after an entry (R101).
   * @param entry - the records that it may add, its time, and whether it calls `age`
   */
  prefetchSweep(
    rows: RowSource,
    shard: ShardDescriptor,
    entry: { readonly records: number; readonly micros: number; readonly ages: boolean },
  ): void {
    const dueRows =
      this.#dueRows + entry.records * this.#recentRowsPerRecord + (entry.ages ? rowsPerMinute : 0);
    if (dueRows < sliceRowsMin) return;
    const { keepMs, keepPerShard } = this.#limits;
    if (
      this.#hasExpiredRows ||
      this.#window.mayShrink(entry.micros - keepMs * 1_000, keepPerShard - entry.records)
    )
      this.#readSlice(rows, shard, Math.min(dueRows, sliceRowsMax));
  }

  #readSlice(rows: RowSource, shard: ShardDescriptor, limit: number): Rows {
    const range = idempotencyRange(shard);
    const start = this.#sweepRow.length === 0 ? range.start : this.#sweepRow;
    return rows.scan({ ...range, start }, { limit, maxBytes: sliceBytes });
  }

  get #hasExpiredRows(): boolean {
    return this.#window.cutoffMicros > this.#sweptMicros || this.#large.needsPass;
  }

  #sweepSlice(tx: OverlayBatch, shard: ShardDescriptor, limit: number): void {
    const { rows, finished } = this.#readSlice(tx, shard, limit);
    for (let i = 0; i < rows.length; i += 2)
      this.#deleteIfExpired(tx, rows[i] as Uint8Array, rows[i + 1] as Uint8Array);
    const last = rows.at(-2);
    this.#sweepRow = finished || last === undefined ? noBytes : keyAfter(last);
    if (this.#sweepRow.length > 0) return;
    this.#sweptMicros = this.#passCutoffMicros;
    this.#large.endPass();
  }

  /** Keeps an id from the future longer, so that the low watermark never overtakes the clients' clocks. */
  #deleteIfExpired(tx: RowWriter, row: Uint8Array, value: Uint8Array): void {
    const { cutoffMicros } = this.#window;
    const createdMs = timeOfId(idOfRow(row)) ?? 0;
    const record = decodeRecord(value);
    if (record.atMicros <= cutoffMicros && createdMs * 1_000 <= this.#deletableMicros) {
      tx.delete("meta", row);
      this.#lowWatermark.raise(createdMs);
    } else if (record.response.length > 0 && this.#large.hasExpired(record))
      tx.put("meta", row, encodeRecord({ ...record, response: noBytes }));
  }

  /**
   * The latest time in an id whose record may be deleted. A cutoff that is ahead of the steady time says
   * nothing about the clients' clocks, so the limit then stays well behind that time (R113).
   */
  get #deletableMicros(): number {
    const { cutoffMicros } = this.#window;
    const time = this.#time;
    if (time === undefined || cutoffMicros <= time.steadyMicros) return cutoffMicros;
    return time.steadyMicros - aheadMsMax * 1_000;
  }

  #expiredMicros(clockMicros: number): number {
    return Math.max(this.#window.cutoffMicros, this.#agedMicros(clockMicros));
  }

  /** Records up to this time are too old, by the shard's clock and by the steady time (R113). */
  #agedMicros(clockMicros: number): number {
    return Math.min(clockMicros, this.#time?.steadyMicros ?? clockMicros) - this.#limits.keepMs * 1_000;
  }

  #shrink(clockMicros: number): void {
    const { keepPerShard } = this.#limits;
    this.#window.shrink(this.#agedMicros(clockMicros), keepPerShard);
    this.#large.window.shrink(this.#window.cutoffMicros, keepPerShard);
    this.#isDirty = true;
  }

  /** Merges another shard's state; its rows are in place. What has expired in either has in both. */
  absorb(other: IdempotencyRecords): void {
    this.#window.absorb(other.#window);
    this.#large.absorb(other.#large);
    if (other.#limits.separatesResults === true) this.#limits = { ...this.#limits, separatesResults: true };
    this.#lowWatermark.absorb(other.#lowWatermark, this.#time);
    this.#sweptMicros = Math.min(this.#sweptMicros, other.#sweptMicros);
    this.#sweepRow = noBytes;
    this.#isDirty = true;
  }

  /** Writes the state if it has changed. */
  checkpoint(tx: RowWriter): void {
    if (!this.#isDirty) return;
    this.#isDirty = false;
    tx.put("meta", this.#row, this.#encode(this.#sweepRow));
  }

  /** Copies the state for a split's child. The child counts all the parent's records until they expire. */
  copy(): RowsCopy {
    const { buckets, cutoffMicros } = this.#window;
    if (buckets.length === 0 && cutoffMicros === 0) return () => {};
    const value = this.#encode(noBytes);
    return (group, tx) => tx.put("meta", stateRow(group, stateParts.idempotency), value);
  }

  #encode(sweepRow: Uint8Array): Uint8Array {
    const { keepMs, keepPerShard, separatesResults } = this.#limits;
    const { cutoffMicros, buckets } = this.#window;
    const large = separatesResults === true ? this.#large.fields() : undefined;
    const suspension = this.#lowWatermark.suspension();
    const optional = suspension === undefined ? [...(large ? [large] : [])] : [large ?? null, suspension];
    return encode([
      format,
      keepMs,
      keepPerShard,
      this.#lowWatermark.ms,
      this.#sweptMicros,
      sweepRow,
      this.#passCutoffMicros,
      this.#dueRows,
      cutoffMicros,
      buckets,
      ...optional,
    ]);
  }

  /** @throws ProtocolError */
  load(engine: Pick<Engine, "get">): void {
    const value = engine.get("meta", this.#row);
    const f = value === undefined ? undefined : FieldReader.of(value, "idempotency state");
    f?.choice([format]);
    this.#limits =
      f === undefined ? initialIdempotencyLimits : { keepMs: f.integer(1), keepPerShard: f.integer(1) };
    const lowWatermarkMs = f?.integer() ?? 0;
    this.#sweptMicros = f?.integer() ?? 0;
    this.#sweepRow = f?.bytes() ?? noBytes;
    this.#passCutoffMicros = f?.integer() ?? 0;
    this.#dueRows = f?.integer() ?? 0;
    const cutoffMicros = f?.integer() ?? 0;
    this.#window.load(
      f?.list((n) => new FieldReader([n], "idempotency state").integer()) ?? [],
      cutoffMicros,
    );
    const large = f?.optional((r) => new FieldReader(r.any(), "large results"));
    if (large !== undefined) this.#limits = { ...this.#limits, separatesResults: true };
    this.#large.load(large);
    this.#lowWatermark.load(lowWatermarkMs, f);
    this.#isDirty = false;
  }
}
