import { ByteReader, ByteWriter, bytesOfHex, type GroupId, hexOf, noBytes, ProtocolError } from "#proto";
import { invariant } from "#runtime";
import { stateParts, stateRow } from "../../store/state-rows.ts";
import { type Effect, effectOf, kindOf } from "./effect.ts";

/** Sequences of one page: so many records at most are written again when one is added. */
export const pageSequences = 128;

export interface Recorded {
  readonly effect: Effect;
  /** Of the key it was for. */
  readonly keyHash: number;
}

/**
 * The records of `pageSequences` successive numbers of a session, in one row. It says what was known when it last
 * changed, not when it was last written: so rows are a function of the entries applied (R38).
 */
export class Page {
  readonly row: Uint8Array;
  /** Its first sequence is this times `pageSequences`. */
  readonly number: number;
  /** The session's: records below it are answered, and not in the row. */
  mark = 0;
  /** The session's latest deadline, µs. */
  latestMicros = 0;
  /**
   * Two numbers for each sequence from the first on: the revision, then kind and hash of the key. Records of this page
   * stay for as long as it does: as objects they would be what the collector has to copy of most writes.
   */
  readonly #records: number[] = [];
  /** What programs came to, by sequence. */
  #answers: Map<number, Uint8Array> | undefined;
  /** Not as its row says. */
  isChanged = false;
  isGone = false;

  constructor(row: Uint8Array, number: number) {
    this.row = row;
    this.number = number;
  }

  get(sequence: number): Recorded | undefined {
    const at = 2 * (sequence - this.number * pageSequences);
    const revision = this.#records[at];
    const packed = this.#records[at + 1];
    if (revision === undefined || packed === undefined) return undefined;
    const effect = effectOf(Math.floor(packed / hashes), revision, () => this.#answerOf(sequence));
    return { effect, keyHash: packed % hashes };
  }

  #answerOf(sequence: number): Uint8Array {
    const answer = this.#answers?.get(sequence);
    invariant(answer !== undefined, "a transaction's response is kept while a retry may need it");
    return answer;
  }

  set(sequence: number, { effect, keyHash }: Recorded): void {
    const at = 2 * (sequence - this.number * pageSequences);
    this.#records[at] = effect.revision;
    this.#records[at + 1] = kindOf(effect) * hashes + keyHash;
    if (effect.kind !== "ran") return;
    this.#answers ??= new Map();
    this.#answers.set(sequence, effect.answer);
  }

  /** The session says this by now. */
  renew(mark: number, latestMicros: number): void {
    this.mark = mark;
    this.latestMicros = latestMicros;
    if (this.#answers === undefined) return;
    for (const sequence of this.#answers.keys()) if (sequence < mark) this.#answers.delete(sequence);
  }

  /** The records that may still be asked for, in order. */
  forEach(run: (sequence: number, recorded: Recorded) => void): void {
    const first = this.number * pageSequences;
    const end = first + this.#records.length / 2;
    for (let sequence = Math.max(first, this.mark); sequence < end; sequence++) {
      const recorded = this.get(sequence);
      if (recorded !== undefined) run(sequence, recorded);
    }
  }
}

/** So many are there of keys. */
const hashes = 2 ** 32;
const sessionBytes = 8;
const numberBytes = 6;

/** The shard's rows of attempts are named by session, then by page. */
export function pageRow(group: GroupId, session: string, number: number): Uint8Array {
  const part = stateRow(group, stateParts.attempts);
  const row = Buffer.allocUnsafe(part.length + sessionBytes + numberBytes);
  row.set(part, 0);
  row.set(bytesOfHex(session) ?? noBytes, part.length);
  row.writeUIntBE(number, part.length + sessionBytes, numberBytes);
  return row;
}

const format = 1;
const writer = new ByteWriter();

/**
 * `u8 format | u64 mark | u64 latest deadline`, then for each record `u8 place in the page | u8 kind | u32 hash of
 * the key | u64 revision`, and of a program `u32 length | its answer`.
 */
export function encodePage(page: Page): Uint8Array {
  const first = page.number * pageSequences;
  writer.u8(format);
  writer.u64(page.mark);
  writer.u64(page.latestMicros);
  page.forEach((sequence, { effect, keyHash }) => {
    writer.u8(sequence - first);
    writer.u8(kindOf(effect));
    writer.u32(keyHash);
    writer.u64(effect.revision);
    if (effect.kind !== "ran") return;
    writer.u32(effect.answer.length);
    writer.bytes(effect.answer);
  });
  return writer.takeOwn();
}

/** @throws ProtocolError */
export function decodePage(
  row: Uint8Array,
  value: Uint8Array,
): { readonly session: string; readonly page: Page } {
  const numberAt = row.length - numberBytes;
  const number = Buffer.from(row.buffer, row.byteOffset, row.length).readUIntBE(numberAt, numberBytes);
  const page = new Page(row, number);
  const r = new ByteReader(value, "session page");
  if (r.u8() !== format) throw new ProtocolError("session page: unknown format");
  page.mark = r.u64();
  page.latestMicros = r.u64();
  while (r.left > 0) {
    const sequence = number * pageSequences + r.u8();
    const kind = r.u8();
    const keyHash = r.u32();
    page.set(sequence, { effect: effectOf(kind, r.u64(), () => r.bytes(r.u32()).slice()), keyHash });
  }
  return { session: hexOf(row.subarray(numberAt - sessionBytes, numberAt)), page };
}

/** Tells keys apart where a session has given one number to two of them, which is a router's mistake. */
export function hashOfKey(keyspace: number, key: Uint8Array): number {
  let hash = 0x811c9dc5 ^ keyspace;
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ (key[i] ?? 0), 0x01000193);
  return hash >>> 0;
}
