import {
  encode,
  FieldReader,
  firstRequestLimits,
  type GroupId,
  type IdRefusal,
  keyBehind,
  noBytes,
  type RequestLimits,
  type ShardDescriptor,
} from "#proto";
import type { Engine, OverlayBatch } from "#storage";
import { requestsRange } from "../../store/owned-rows.ts";
import { type RowsCopy, type RowWriter, stateParts, stateRow } from "../../store/state-rows.ts";
import { decodeRecord, encodeRecord, type Fingerprint, idOfRow, timeOfId } from "./record-row.ts";
import { type Span, Window } from "./window.ts";

/** A request with an idempotency key, `id`. */
export interface Request {
  readonly row: Uint8Array;
  readonly id: Uint8Array;
  readonly print: Fingerprint;
}

/** The shard's clock and the leader's wall clock at an entry, in µs. */
export interface Moment {
  readonly clockMicros: number;
  readonly wallMicros: number;
}

/** `done`: the request was applied, with this response. `rejected`: the key must not be used. */
export type KnownRequest =
  | { readonly kind: "done"; readonly answer: Uint8Array }
  | { readonly kind: "refused"; readonly reason: IdRefusal };

const format = 1;
/** How far the time in a client's id may be ahead of the shard's clock. */
const aheadMsMax = 60_000;
/** A record counts once more for every 1,024 bytes of its response, so the count limit also bounds the bytes. */
const countedBytes = 1_024;
/** Rows swept for each new record. More than one, so that expired rows do not accumulate. */
const rowsPerRecord = 4;
/** Rows swept for each minute of the shard's clock, even without new records. */
const rowsPerMinute = 4_096;
/** Limits of the sweep for one entry (R13). */
const sliceRowsMin = 256;
const sliceRowsMax = 1_024;
const sliceBytes = 2 ** 20;

/**
 * A shard's idempotency records (ADR 9). The records themselves are rows. This class tracks which of them have expired,
 * sweeps those, and keeps a low watermark: an id up to that time may have had a record that is now deleted, so it is
 * rejected. The state depends only on the applied entries (R38).
 */
export class Requests {
  readonly #row: Uint8Array;
  readonly #window: Window = new Window();
  #limits: RequestLimits = firstRequestLimits;
  /** The latest time in the id of a deleted record, in ms since 1970. */
  #floorMs = 0;
  /** Rows up to this time are deleted, except those whose ids carry a later time. */
  #clearedMicros = 0;
  /** The next row to sweep; empty between two passes. */
  #hand: Uint8Array = noBytes;
  /** The window's cutoff when the current pass started. */
  #roundMicros = 0;
  /** The number of rows that the sweep still owes. */
  #dueRows = 0;
  #isChanged = false;

  constructor(group: GroupId) {
    this.#row = stateRow(group, stateParts.requests);
  }

  get limits(): RequestLimits {
    return this.#limits;
  }

  /** How far back the records are complete, in µs; undefined if the shard has never had one. */
  keptMicros(clockMicros: number): number | undefined {
    const { cutoffMicros, spans } = this.#window;
    if (cutoffMicros === 0 && spans.length === 0) return undefined;
    return Math.min(this.#limits.keepMs * 1_000, clockMicros - cutoffMicros);
  }

  /** Returns undefined if the request is new and may be applied. */
  find(tx: Pick<OverlayBatch, "get">, { row, id, print }: Request, now: Moment): KnownRequest | undefined {
    const value = tx.get("meta", row);
    const record = value && decodeRecord(value);
    if (record !== undefined && record.atMicros > this.#goneMicros(now.clockMicros)) {
      const isSame = record.print.length === print.length && record.print.checksum === print.checksum;
      return isSame ? { kind: "done", answer: record.answer } : { kind: "refused", reason: "conflict" };
    }
    const madeMs = timeOfId(id);
    if (madeMs === undefined) return undefined;
    if (madeMs * 1_000 > now.clockMicros + aheadMsMax * 1_000) return { kind: "refused", reason: "ahead" };
    // Use the wall clock: the shard's clock may have jumped ahead of all clients, and never goes back (R25).
    const floorMs = Math.max(this.#floorMs, now.wallMicros / 1_000 - this.#limits.keepMs);
    return record !== undefined || madeMs <= floorMs ? { kind: "refused", reason: "expired" } : undefined;
  }

  record(tx: RowWriter, { row, print }: Request, answer: Uint8Array, clockMicros: number): void {
    tx.put("meta", row, encodeRecord({ atMicros: clockMicros, print, answer }));
    this.#window.add(clockMicros, 1 + Math.floor(answer.length / countedBytes));
    this.#dueRows += rowsPerRecord;
    this.#shrink(clockMicros);
  }

  limit(limits: RequestLimits, clockMicros: number): void {
    this.#limits = limits;
    this.#shrink(clockMicros);
  }

  /** Called about once a minute of the shard's clock, so that records also expire while no new ones arrive. */
  age(clockMicros: number): void {
    if (this.#window.spans.length === 0 && !this.#hasGoneRows) return;
    this.#dueRows += rowsPerMinute;
    this.#shrink(clockMicros);
  }

  /** Deletes a slice of the expired rows, if one is due. Called for each entry. */
  clear(tx: OverlayBatch, shard: ShardDescriptor): void {
    if (this.#dueRows < sliceRowsMin) return;
    this.#isChanged = true;
    if (!this.#hasGoneRows) {
      this.#dueRows = 0;
      return;
    }
    const limit = Math.min(this.#dueRows, sliceRowsMax);
    this.#dueRows -= limit;
    if (this.#hand.length === 0) this.#roundMicros = this.#window.cutoffMicros;
    this.#clearFrom(tx, shard, limit);
  }

  get #hasGoneRows(): boolean {
    return this.#window.cutoffMicros > this.#clearedMicros;
  }

  #clearFrom(tx: OverlayBatch, shard: ShardDescriptor, limit: number): void {
    const range = requestsRange(shard);
    const start = this.#hand.length === 0 ? range.start : this.#hand;
    const { rows, finished } = tx.scan({ ...range, start }, { limit, maxBytes: sliceBytes });
    for (let i = 0; i < rows.length; i += 2)
      this.#clearIfGone(tx, rows[i] ?? noBytes, rows[i + 1] ?? noBytes);
    const last = rows.at(-2);
    this.#hand = finished || last === undefined ? noBytes : keyBehind(last);
    if (this.#hand.length === 0) this.#clearedMicros = this.#roundMicros;
  }

  /** Keeps the row of an id from the future longer, so that the low watermark never overtakes the clients' clocks. */
  #clearIfGone(tx: RowWriter, row: Uint8Array, value: Uint8Array): void {
    const { cutoffMicros } = this.#window;
    const madeMs = timeOfId(idOfRow(row)) ?? 0;
    if (decodeRecord(value).atMicros > cutoffMicros || madeMs * 1_000 > cutoffMicros) return;
    tx.delete("meta", row);
    this.#floorMs = Math.max(this.#floorMs, madeMs);
  }

  #goneMicros(clockMicros: number): number {
    return Math.max(this.#window.cutoffMicros, clockMicros - this.#limits.keepMs * 1_000);
  }

  #shrink(clockMicros: number): void {
    this.#window.shrink(clockMicros - this.#limits.keepMs * 1_000, this.#limits.keepPerShard);
    this.#isChanged = true;
  }

  /** Merges the state of another shard, whose rows are in place. What has expired in either has expired in both. */
  takeOver(other: Requests): void {
    this.#window.takeOver(other.#window);
    this.#floorMs = Math.max(this.#floorMs, other.#floorMs);
    this.#clearedMicros = Math.min(this.#clearedMicros, other.#clearedMicros);
    this.#hand = noBytes;
    this.#isChanged = true;
  }

  /** Writes the state if it has changed. */
  checkpoint(tx: RowWriter): void {
    if (!this.#isChanged) return;
    this.#isChanged = false;
    tx.put("meta", this.#row, this.#encode(this.#hand));
  }

  /** Copies the state for a split's child. The child counts all the parent's records until they expire. */
  copy(): RowsCopy {
    const { spans, cutoffMicros } = this.#window;
    if (spans.length === 0 && cutoffMicros === 0) return () => {};
    const value = this.#encode(noBytes);
    return (group, tx) => tx.put("meta", stateRow(group, stateParts.requests), value);
  }

  #encode(hand: Uint8Array): Uint8Array {
    const { keepMs, keepPerShard } = this.#limits;
    const { cutoffMicros, spans } = this.#window;
    return encode([
      format,
      keepMs,
      keepPerShard,
      this.#floorMs,
      this.#clearedMicros,
      hand,
      this.#roundMicros,
      this.#dueRows,
      cutoffMicros,
      spans.flatMap(({ untilMicros, count }) => [untilMicros, count]),
    ]);
  }

  /** @throws ProtocolError */
  load(engine: Pick<Engine, "get">): void {
    const value = engine.get("meta", this.#row);
    const f = value === undefined ? undefined : FieldReader.of(value, "idempotency state");
    f?.choice([format]);
    this.#limits =
      f === undefined ? firstRequestLimits : { keepMs: f.integer(1), keepPerShard: f.integer(1) };
    this.#floorMs = f?.integer() ?? 0;
    this.#clearedMicros = f?.integer() ?? 0;
    this.#hand = f?.bytes() ?? noBytes;
    this.#roundMicros = f?.integer() ?? 0;
    this.#dueRows = f?.integer() ?? 0;
    const cutoffMicros = f?.integer() ?? 0;
    this.#window.load(
      spansOf(f?.list((n) => new FieldReader([n], "idempotency state").integer()) ?? []),
      cutoffMicros,
    );
    this.#isChanged = false;
  }
}

function spansOf(numbers: readonly number[]): readonly Span[] {
  const spans: Span[] = [];
  for (let i = 0; i + 1 < numbers.length; i += 2)
    spans.push({ untilMicros: numbers[i] ?? 0, count: numbers[i + 1] ?? 0 });
  return spans;
}
