import { ByteReader, ByteWriter, type GroupId, hexOf, ProtocolError } from "#proto";
import { fnv1a, fnvBasis, invariant } from "#runtime";
import { stateParts, stateRow } from "../../store/state-rows.ts";
import { appendRecorded, effectOf, kindOf, type RecordedWrite, readRecorded } from "./effect.ts";

/** Sequence numbers per page. It bounds the records that are rewritten when one is added. */
export const pageSequences = 128;

/**
 * The records of `pageSequences` consecutive sequence numbers of a router session, stored in one row. A page
 * holds the session's state as of its last change, not its last write, so rows depend only on the applied
 * entries (R38).
 */
export class Page {
  readonly row: Uint8Array;
  /** The page's first sequence number is `number * pageSequences`. */
  readonly number: number;
  /** The session's low watermark. Records below it are left out of the row. */
  lowWatermark = 0;
  /** The session's latest deadline, µs. */
  latestMicros = 0;
  /**
   * Two numbers per sequence number: the revision, then the kind and key hash packed together. Records live
   * as long as the page, so as objects they would dominate the garbage collector's copying.
   */
  readonly #records: number[] = [];
  /** Transaction responses by sequence number. */
  #responses: Map<number, Uint8Array> | undefined;
  /** The page differs from its row. */
  isDirty = false;
  isDeleted = false;

  constructor(row: Uint8Array, number: number) {
    this.row = row;
    this.number = number;
  }

  get(sequence: number): RecordedWrite | undefined {
    const at = 2 * (sequence - this.number * pageSequences);
    const revision = this.#records[at];
    const packed = this.#records[at + 1];
    if (revision === undefined || packed === undefined) return undefined;
    const effect = effectOf(Math.floor(packed / hashes), revision, () => this.#responseOf(sequence));
    return { effect, keyHash: packed % hashes };
  }

  #responseOf(sequence: number): Uint8Array {
    const response = this.#responses?.get(sequence);
    invariant(response !== undefined, "a transaction's response is kept while a retry may need it");
    return response;
  }

  set(sequence: number, { effect, keyHash }: RecordedWrite): void {
    const at = 2 * (sequence - this.number * pageSequences);
    this.#records[at] = effect.revision;
    this.#records[at + 1] = kindOf(effect) * hashes + keyHash;
    if (effect.kind !== "evaluated") return;
    this.#responses ??= new Map();
    this.#responses.set(sequence, effect.response);
  }

  /** Takes the session's current state, and drops the responses that are no longer needed. */
  update(lowWatermark: number, latestMicros: number): void {
    this.lowWatermark = lowWatermark;
    this.latestMicros = latestMicros;
    if (this.#responses === undefined) return;
    for (const sequence of this.#responses.keys())
      if (sequence < lowWatermark) this.#responses.delete(sequence);
  }

  /** Visits the records at or above the low watermark, in order. */
  forEach(run: (sequence: number, recorded: RecordedWrite) => void): void {
    const first = this.number * pageSequences;
    const end = first + this.#records.length / 2;
    for (let sequence = Math.max(first, this.lowWatermark); sequence < end; sequence++) {
      const recorded = this.get(sequence);
      if (recorded !== undefined) run(sequence, recorded);
    }
  }
}

/** The number of distinct key hashes. */
const hashes = 2 ** 32;
const sessionBytes = 8;
const numberBytes = 6;

/** The row key of a page: shard, session, page number. */
export function pageRow(
  group: GroupId,
  session: string,
  number: number,
  statePart: number = stateParts.routerSessions,
): Uint8Array {
  const part = stateRow(group, statePart);
  const row = Buffer.allocUnsafe(part.length + sessionBytes + numberBytes);
  row.set(part, 0);
  row.write(session, part.length, sessionBytes, "hex");
  row.writeUIntBE(number, part.length + sessionBytes, numberBytes);
  return row;
}

export function readPageRow(row: Uint8Array): { readonly session: string; readonly number: number } {
  const numberAt = row.length - numberBytes;
  const number = Buffer.from(row.buffer, row.byteOffset, row.length).readUIntBE(numberAt, numberBytes);
  return { session: hexOf(row.subarray(numberAt - sessionBytes, numberAt)), number };
}

const format = 1;
const writer = new ByteWriter();

/**
 * `u8 format | u64 low watermark | u64 latest deadline`, then for each record `u8 offset in the page` and the
 * fields of `appendRecorded`.
 */
export function encodePage(page: Page): Uint8Array {
  const first = page.number * pageSequences;
  writer.u8(format);
  writer.u64(page.lowWatermark);
  writer.u64(page.latestMicros);
  page.forEach((sequence, recorded) => {
    writer.u8(sequence - first);
    appendRecorded(writer, recorded);
  });
  return writer.takeCopy();
}

/** @throws ProtocolError */
export function decodePage(
  row: Uint8Array,
  value: Uint8Array,
): { readonly session: string; readonly page: Page } {
  const { session, number } = readPageRow(row);
  const page = new Page(row, number);
  const r = new ByteReader(value, "session page");
  if (r.u8() !== format) throw new ProtocolError("session page: unknown format");
  page.lowWatermark = r.u64();
  page.latestMicros = r.u64();
  while (r.remaining > 0) page.set(number * pageSequences + r.u8(), readRecorded(r));
  return { session, page };
}

/** FNV-1a hash of a key. It detects a faulty router that uses one sequence number for two keys. */
export function hashOfKey(keyspace: number, key: Uint8Array): number {
  return fnv1a(key, 0, key.length, fnvBasis ^ keyspace) >>> 0;
}
