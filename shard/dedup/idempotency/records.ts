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

/** A user's request under an id. */
export interface Request {
  readonly row: Uint8Array;
  readonly id: Uint8Array;
  readonly print: Fingerprint;
}

/** The shard's clock, and the leader's wall clock at the entry, µs. */
export interface Moment {
  readonly clockMicros: number;
  readonly wallMicros: number;
}

/** `done`: it was, and answered so. `refused`: nothing may be done under this id. */
export type KnownRequest =
  | { readonly kind: "done"; readonly answer: Uint8Array }
  | { readonly kind: "refused"; readonly reason: IdRefusal };

const format = 1;
/** So far ahead of the shard the clock of who made an id may be, ms. */
const aheadMsMax = 60_000;
/** A long answer counts as one record for each begun 1,024 bytes: so the bytes kept are bounded, too. */
const countedBytes = 1_024;
/** Looked at for each new record: more than one, so that rows that are to go do not pile up. */
const rowsPerRecord = 4;
/** Looked at in a minute of the shard's clock in which no record came. */
const rowsPerMinute = 4_096;
/** Rows and bytes looked at with one entry (R13). */
const sliceRowsMin = 256;
const sliceRowsMax = 1_024;
const sliceBytes = 2 ** 20;

/**
 * What was done under users' ids, and for how long that is known (docs/adr/0009). The records are rows by key; here is
 * which of them count, and up to which time an id without a record may have had one: the floor. All of it follows
 * from the entries applied alone (R38).
 */
export class Requests {
  readonly #row: Uint8Array;
  readonly #window: Window = new Window();
  #limits: RequestLimits = firstRequestLimits;
  /** The largest time in an id whose record is gone, ms since 1970. */
  #floorMs = 0;
  /** Rows up to this time are gone; but for ids that are ahead of it. */
  #clearedMicros = 0;
  /** The hand that goes round the rows: the next one; empty between two rounds. */
  #hand: Uint8Array = noBytes;
  /** What the window had told to go when the round began. */
  #roundMicros = 0;
  /** Rows to look at before the hand rests. */
  #dueRows = 0;
  #isChanged = false;

  constructor(group: GroupId) {
    this.#row = stateRow(group, stateParts.requests);
  }

  get limits(): RequestLimits {
    return this.#limits;
  }

  /** How far back everything is known, µs; undefined where no request ever came under an id. */
  keptMicros(clockMicros: number): number | undefined {
    const { cutoffMicros, spans } = this.#window;
    if (cutoffMicros === 0 && spans.length === 0) return undefined;
    return Math.min(this.#limits.keepMs * 1_000, clockMicros - cutoffMicros);
  }

  /** Undefined: it is new, and may be done. */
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
    // By the wall clock: the shard's own may have leapt ahead of all who make ids, and stays there (R25).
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

  /** About a minute of the shard's clock has passed: records grow old where no new ones come, too. */
  age(clockMicros: number): void {
    if (this.#window.spans.length === 0 && !this.#hasGoneRows) return;
    this.#dueRows += rowsPerMinute;
    this.#shrink(clockMicros);
  }

  /** Removes rows that no longer count, a slice with each entry, where there may be such. */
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

  /** The floor must stay behind the clocks of all who make ids: so an id that is ahead keeps its row for longer. */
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

  /** Another shard's records are here already; what neither knows any more, both do not. */
  takeOver(other: Requests): void {
    this.#window.takeOver(other.#window);
    this.#floorMs = Math.max(this.#floorMs, other.#floorMs);
    this.#clearedMicros = Math.min(this.#clearedMicros, other.#clearedMicros);
    this.#hand = noBytes;
    this.#isChanged = true;
  }

  /** Writes what has changed since the last call. */
  checkpoint(tx: RowWriter): void {
    if (!this.#isChanged) return;
    this.#isChanged = false;
    tx.put("meta", this.#row, this.#encode(this.#hand));
  }

  /** For a shard that begins with some of the records. Until they grow old it counts all of them, and has fewer. */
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
