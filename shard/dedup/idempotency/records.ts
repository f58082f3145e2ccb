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
import { invariant } from "#runtime";
import type { Engine, OverlayBatch, Rows } from "#storage";
import { idempotencyRange } from "../../store/owned-rows.ts";
import type { RowSource } from "../../store/ranges.ts";
import { type RowsCopy, type RowWriter, stateParts, stateRow } from "../../store/state-rows.ts";
import { aheadMsMax, type EntryTime } from "../time-watermark.ts";
import { KeyWindows } from "./key-windows.ts";
import { countedBytes, LargeResults } from "./large-results.ts";
import { PurgedKeys } from "./purged-keys.ts";
import { decodeRecord, encodeRecord, type IdempotencyRecord, idOfRow } from "./record-row.ts";
import { rowsPerMinute, rowsPerRecord, sliceBytes, sliceRowsMax, sliceRowsMin } from "./sweep-limits.ts";
import { UsedKeys, usedKeyRow } from "./used-keys.ts";
import type { RecordWindow } from "./window.ts";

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

/**
 * A shard's idempotency records (ADR 9). The records themselves are rows. This class tracks which of them
 * have expired, sweeps those, and keeps a low watermark: an id up to that time may have had a record that is
 * now deleted, so it is rejected. An id without a time is remembered in `UsedKeys` instead. The state depends
 * only on the applied entries (R38).
 */
export class IdempotencyRecords {
  readonly purgedKeys: PurgedKeys;
  readonly #row: Uint8Array;
  readonly #windows: KeyWindows = new KeyWindows();
  readonly #large: LargeResults = new LargeResults();
  #limits: IdempotencyLimits = initialIdempotencyLimits;
  /** Set once the limits have a `keysMax`. */
  #used: UsedKeys | undefined;
  /** The time of the entry that is being applied. */
  #time: EntryTime | undefined;
  /** The mark of the cutoffs whose rows are deleted, except those whose ids carry a later time. */
  #sweptMark = 0;
  /** The next row to sweep; empty between two passes. */
  #sweepRow: Uint8Array = noBytes;
  /** The mark of the cutoffs when the current pass started. */
  #passMark = 0;
  /** The number of rows that the sweep still owes. */
  #dueRows = 0;
  /** The most that a recent record has added to `#dueRows`. A hint for the prefetch, not replicated. */
  #recentRowsPerRecord = rowsPerRecord;
  #isDirty = false;

  constructor(group: GroupId) {
    this.#row = stateRow(group, stateParts.idempotency);
    this.purgedKeys = new PurgedKeys(group);
  }

  get limits(): IdempotencyLimits {
    return this.#limits;
  }

  /** How far back the records of callers' own keys are complete at this time, in µs. */
  retainedMicros(nowMicros: number): number {
    if (this.#used !== undefined) return this.#limits.keepMs * 1_000;
    const cutoffMicros = Math.max(...this.#windows.chosen.map(({ window }) => window.cutoffMicros));
    return Math.min(this.#limits.keepMs * 1_000, nowMicros - cutoffMicros);
  }

  beginEntry(time: EntryTime | undefined, isFrozen: boolean): void {
    this.#time = time;
    if (time === undefined || isFrozen) return;
    for (const { lowWatermark } of this.#windows.all)
      if (lowWatermark.follow(time.wallMicros)) this.#isDirty = true;
  }

  /** Returns undefined if the request is new and may be applied. */
  find(
    tx: Pick<OverlayBatch, "get">,
    { row, id, fingerprint }: IdempotentRequest,
    now: Clocks,
  ): KnownKey | undefined {
    const value = tx.get("meta", row);
    const record = value && decodeRecord(value);
    const { window, lowWatermark } = this.#windows.of(id);
    const agedMicros = this.#agedMicros(now.clockMicros);
    if (record !== undefined && record.atMicros > Math.max(window.cutoffMicros, agedMicros)) {
      const isSame =
        record.fingerprint.length === fingerprint.length &&
        record.fingerprint.checksum === fingerprint.checksum;
      if (!isSame) return { kind: "rejected", reason: "conflict" };
      if (this.#large.hasExpired(record)) return { kind: "rejected", reason: "expired" };
      return { kind: "done", response: record.response };
    }
    const createdMs = timeOfId(id);
    if (createdMs === undefined) {
      const reason = this.#checkPlainKey(tx, { row, id, fingerprint }, record, agedMicros);
      return reason && { kind: "rejected", reason };
    }
    const time = this.#time;
    if (createdMs * 1_000 > (time?.wallMicros ?? now.clockMicros) + aheadMsMax * 1_000) {
      // `ahead` tells the caller that no attempt was applied.
      const mayBeRetry = time !== undefined && (record !== undefined || lowWatermark.mayCover(createdMs));
      return { kind: "rejected", reason: mayBeRetry ? "expired" : "ahead" };
    }
    // Use the wall clock: the shard's clock may have jumped ahead of all clients, and never goes back (R25).
    const nowMs = (time?.steadyMicros ?? now.wallMicros) / 1_000;
    const lowWatermarkMs = Math.max(lowWatermark.ms, nowMs - this.#limits.keepMs);
    return record !== undefined || createdMs <= lowWatermarkMs
      ? { kind: "rejected", reason: "expired" }
      : undefined;
  }

  /**
   * Returns the reason why a key without a time and without a retained record must not be used, if any.
   * @param evicted - its record, if that awaits the sweep
   */
  #checkPlainKey(
    tx: Pick<OverlayBatch, "get">,
    { row, id, fingerprint }: IdempotentRequest,
    evicted: IdempotencyRecord | undefined,
    agedMicros: number,
  ): IdempotencyRejection | undefined {
    const used = this.#used;
    const { keysMax } = this.#limits;
    if (used === undefined || keysMax === undefined) return undefined;
    const awaitsHash =
      evicted !== undefined && evicted.atMicros > agedMicros && isLasting(id, evicted.fingerprint);
    if (awaitsHash || used.has(tx, usedKeyRow(row, id), agedMicros)) return "expired";
    return isLasting(id, fingerprint) && used.isFull(keysMax, agedMicros) ? "full" : undefined;
  }

  /** The rows that `find` may read (R101). An entry may start to remember keys before it looks one up. */
  rowsOf({ row, id }: Pick<IdempotentRequest, "row" | "id">): readonly Uint8Array[] {
    return timeOfId(id) === undefined ? [row, usedKeyRow(row, id)] : [row];
  }

  record(
    tx: RowWriter,
    { row, id, fingerprint }: IdempotentRequest,
    response: Uint8Array,
    clockMicros: number,
  ): void {
    tx.put("meta", row, encodeRecord({ atMicros: clockMicros, fingerprint, response }));
    const units = Math.floor(response.length / countedBytes);
    const apart = this.#limits.separatesResults === true ? units : 0;
    this.#windows.of(id).window.add(clockMicros, 1 + units - apart);
    if (apart > 0) this.#large.window.add(clockMicros, apart);
    if (isLasting(id, fingerprint)) this.#used?.add(clockMicros);
    const dueRows = rowsPerRecord * (1 + apart);
    this.#dueRows += dueRows;
    this.#recentRowsPerRecord = Math.max(dueRows, this.#recentRowsPerRecord - 1);
    this.#shrink(clockMicros);
  }

  setLimits(limits: IdempotencyLimits, clockMicros: number): void {
    if (limits.separatesKeys === true) this.#windows.separate();
    if (limits.keysMax !== undefined) this.#used = this.#usedKeys();
    this.#keepSeparations(limits, this.#limits);
    this.#shrink(clockMicros);
  }

  /** A shard that has not remembered keys so far starts with those whose records it has. */
  #usedKeys(): UsedKeys {
    return this.#used ?? UsedKeys.of(this.#windows.plain.window);
  }

  /** Sets the limits. A separation is never undone. */
  #keepSeparations(limits: IdempotencyLimits, other: IdempotencyLimits): void {
    const keysMax = limits.keysMax ?? other.keysMax;
    this.#limits = {
      ...limits,
      ...(keysMax !== undefined && { keysMax }),
      ...(other.separatesResults === true && { separatesResults: true }),
      ...(this.#windows.isSeparated && { separatesKeys: true }),
    };
  }

  /** Called about once a minute of the shard's clock, so that records expire even if no new ones arrive. */
  age(clockMicros: number): void {
    if (!this.#hasRecords && !this.#hasExpiredRows && this.#used?.isIdle !== false) return;
    this.#used?.addDueRows(rowsPerMinute);
    this.#dueRows += rowsPerMinute;
    this.#shrink(clockMicros);
  }

  /** Deletes a slice of the expired rows, if one is due. Called for each entry. */
  sweep(tx: OverlayBatch, shard: ShardDescriptor): void {
    if (this.#used?.sweep(tx, shard) === true) this.#isDirty = true;
    if (this.#dueRows < sliceRowsMin) return;
    this.#isDirty = true;
    if (!this.#hasExpiredRows) {
      this.#dueRows = 0;
      return;
    }
    const limit = Math.min(this.#dueRows, sliceRowsMax);
    this.#dueRows -= limit;
    if (this.#sweepRow.length === 0) {
      this.#passMark = this.#windows.cutoffMark;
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
    const { keepMs, keepPerShard } = this.#limits;
    const agedMicros = entry.micros - keepMs * 1_000;
    const ageRows = entry.ages ? rowsPerMinute : 0;
    this.#used?.prefetchSweep(rows, shard, entry.records * rowsPerRecord + ageRows, agedMicros);
    const dueRows = this.#dueRows + entry.records * this.#recentRowsPerRecord + ageRows;
    if (dueRows < sliceRowsMin) return;
    const mayShrink = this.#windows.all.some(({ window }) =>
      window.mayShrink(agedMicros, keepPerShard - entry.records),
    );
    if (this.#hasExpiredRows || mayShrink) this.#readSlice(rows, shard, Math.min(dueRows, sliceRowsMax));
  }

  #readSlice(rows: RowSource, shard: ShardDescriptor, limit: number): Rows {
    const range = idempotencyRange(shard);
    const start = this.#sweepRow.length === 0 ? range.start : this.#sweepRow;
    return rows.scan({ ...range, start }, { limit, maxBytes: sliceBytes });
  }

  get #hasRecords(): boolean {
    return this.#windows.all.some(({ window }) => window.buckets.length > 0);
  }

  get #hasExpiredRows(): boolean {
    return this.#windows.cutoffMark > this.#sweptMark || this.#large.needsPass;
  }

  #sweepSlice(tx: OverlayBatch, shard: ShardDescriptor, limit: number): void {
    const { rows, finished } = this.#readSlice(tx, shard, limit);
    for (let i = 0; i < rows.length; i += 2)
      this.#deleteIfExpired(tx, rows[i] as Uint8Array, rows[i + 1] as Uint8Array);
    const last = rows.at(-2);
    this.#sweepRow = finished || last === undefined ? noBytes : keyAfter(last);
    if (this.#sweepRow.length > 0) return;
    this.#sweptMark = this.#passMark;
    this.#large.endPass();
  }

  /** Keeps an id from the future longer, so that the low watermark never overtakes the clients' clocks. */
  #deleteIfExpired(tx: RowWriter, row: Uint8Array, value: Uint8Array): void {
    const id = idOfRow(row);
    const { window, lowWatermark } = this.#windows.of(id);
    const createdMs = timeOfId(id) ?? 0;
    const record = decodeRecord(value);
    if (record.atMicros <= window.cutoffMicros && createdMs * 1_000 <= this.#deletableMicros(window)) {
      tx.delete("meta", row);
      if (isLasting(id, record.fingerprint)) this.#used?.keep(tx, usedKeyRow(row, id), record.atMicros);
      lowWatermark.raise(createdMs);
      invariant(createdMs <= lowWatermark.ms, "the low watermark covers the id of a deleted record");
    } else if (record.response.length > 0 && this.#large.hasExpired(record))
      tx.put("meta", row, encodeRecord({ ...record, response: noBytes }));
  }

  /**
   * The latest time in an id whose record may be deleted. A cutoff that is ahead of the steady time says
   * nothing about the clients' clocks, so the limit then stays well behind that time (R113).
   */
  #deletableMicros({ cutoffMicros }: RecordWindow): number {
    const time = this.#time;
    if (time === undefined || cutoffMicros <= time.steadyMicros) return cutoffMicros;
    return time.steadyMicros - aheadMsMax * 1_000;
  }

  /** Records up to this time are too old, by the shard's clock and by the steady time (R113). */
  #agedMicros(clockMicros: number): number {
    return Math.min(clockMicros, this.#time?.steadyMicros ?? clockMicros) - this.#limits.keepMs * 1_000;
  }

  #shrink(clockMicros: number): void {
    const { keepPerShard } = this.#limits;
    const agedMicros = this.#agedMicros(clockMicros);
    const windows = this.#windows;
    for (const { window } of windows.all) window.shrink(agedMicros, keepPerShard);
    const endMicros = windows.isSeparated ? agedMicros : windows.first.window.cutoffMicros;
    this.#large.window.shrink(endMicros, keepPerShard);
    this.#used?.expire(agedMicros);
    this.#isDirty = true;
  }

  /** Merges another shard's state; its rows are in place. What has expired in either has in both. */
  absorb(other: IdempotencyRecords): void {
    if (this.#used !== undefined || other.#used !== undefined) {
      this.#used = this.#usedKeys();
      this.#used.absorb(other.#usedKeys());
    }
    this.#windows.absorb(other.#windows, this.#time);
    this.#large.absorb(other.#large);
    this.purgedKeys.absorb(other.purgedKeys);
    this.#keepSeparations(this.#limits, other.#limits);
    this.#sweptMark = Math.min(this.#sweptMark, other.#sweptMark);
    this.#sweepRow = noBytes;
    this.#isDirty = true;
  }

  /** Writes the state if it has changed. */
  checkpoint(tx: RowWriter): void {
    this.purgedKeys.checkpoint(tx);
    if (!this.#isDirty) return;
    this.#isDirty = false;
    tx.put("meta", this.#row, this.#encode(this.#sweepRow));
  }

  /** Precedes `copy`, for a split into this many shards. */
  divide(shards: number): void {
    if (this.#used === undefined) return;
    this.#used.divide(shards);
    this.#isDirty = true;
  }

  /** Copies the state for a split's child. The child counts all the parent's records until they expire. */
  copy(): RowsCopy {
    if (!this.#hasRecords && this.#windows.cutoffMark === 0) return () => {};
    const value = this.#encode(noBytes);
    return (group, tx) => tx.put("meta", stateRow(group, stateParts.idempotency), value);
  }

  #encode(sweepRow: Uint8Array): Uint8Array {
    const { keepMs, keepPerShard, separatesResults, keysMax } = this.#limits;
    const { window, lowWatermark } = this.#windows.first;
    const large = separatesResults === true ? this.#large.fields() : undefined;
    const optional = [
      large,
      lowWatermark.suspension(),
      this.#windows.fields(),
      keysMax,
      this.#used?.fields(),
    ];
    // All builds must write the same row (R38), so it ends with the last field that is set.
    while (optional.length > 0 && optional.at(-1) === undefined) optional.pop();
    return encode([
      format,
      keepMs,
      keepPerShard,
      lowWatermark.ms,
      this.#sweptMark,
      sweepRow,
      this.#passMark,
      this.#dueRows,
      window.cutoffMicros,
      window.buckets,
      ...optional.map((field) => field ?? null),
    ]);
  }

  /** @throws ProtocolError */
  load(engine: Pick<Engine, "get">): void {
    this.purgedKeys.load(engine);
    const value = engine.get("meta", this.#row);
    const f = value === undefined ? undefined : FieldReader.of(value, "idempotency state");
    f?.choice([format]);
    this.#limits =
      f === undefined ? initialIdempotencyLimits : { keepMs: f.integer(1), keepPerShard: f.integer(1) };
    const lowWatermarkMs = f?.integer() ?? 0;
    this.#sweptMark = f?.integer() ?? 0;
    this.#sweepRow = f?.bytes() ?? noBytes;
    this.#passMark = f?.integer() ?? 0;
    this.#dueRows = f?.integer() ?? 0;
    const cutoffMicros = f?.integer() ?? 0;
    const { window, lowWatermark } = this.#windows.first;
    window.load(f?.list((n) => new FieldReader([n], "idempotency state").integer()) ?? [], cutoffMicros);
    const large = f?.optional((r) => new FieldReader(r.any(), "large results"));
    if (large !== undefined) this.#limits = { ...this.#limits, separatesResults: true };
    this.#large.load(large);
    lowWatermark.load(lowWatermarkMs, f);
    this.#windows.load(f?.optional((r) => r.any()));
    const keysMax = f?.optional((r) => r.integer(1));
    this.#used = f?.optional((r) => UsedKeys.from(r.any()));
    this.#keepSeparations(this.#limits, { ...this.#limits, keysMax });
    this.#isDirty = false;
  }
}

/**
 * Whether a hash replaces the record when it is evicted (R69). A UUIDv7 needs none. Neither does a record
 * without a fingerprint, such as a receipt: another record keeps its request from repeating.
 */
function isLasting(id: Uint8Array, { length }: Fingerprint): boolean {
  return length > 0 && timeOfId(id) === undefined;
}
