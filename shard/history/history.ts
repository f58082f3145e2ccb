import type { GroupId, KeepHistory, ShardDescriptor } from "#proto";
import type { Engine, OverlayBatch } from "#storage";
import type { Noted } from "../store/change-log.ts";
import type { RowWriter } from "../store/state-rows.ts";
import { Chunks } from "./chunks.ts";
import {
  childTerms,
  joinedTerms,
  type KeyRange,
  keptOn,
  loadTerms,
  putTerms,
  respanned,
  type Terms,
} from "./retention.ts";

/**
 * A shard's change log, for watchers. It is written only while the shard is watched (ADR 10); otherwise recording a
 * change costs one flag test.
 */
export class History {
  readonly #group: GroupId;
  readonly #engine: Engine;
  readonly chunks: Chunks;
  #terms: Terms | undefined;
  #isKept = false;
  #noted: Noted[] = [];
  #hasNews = false;

  constructor(group: GroupId, engine: Engine) {
    this.#group = group;
    this.#engine = engine;
    this.chunks = new Chunks(group, engine);
  }

  /** The replicated retention state, which may have lapsed. */
  get terms(): Terms | undefined {
    return this.#terms;
  }

  /** Whether retention has lapsed while chunks remain. */
  isLeft(nowMicros: number): boolean {
    return this.#terms !== undefined && this.#termsAt(nowMicros) === undefined && !this.chunks.isEmpty;
  }

  /** Records a put. `row` and `value` are the key and value of the stored row. */
  put(row: Uint8Array, value: Uint8Array): void {
    if (this.#isKept) this.#noted.push({ kind: "put", row, value });
  }

  /** Records the removal of an existing key. */
  gone(kind: "delete" | "expire", row: Uint8Array, revision: number): void {
    if (this.#isKept) this.#noted.push({ kind, row, revision });
  }

  // Replicated state

  /** Starts or extends retention. */
  keep(how: KeepHistory, range: KeyRange, clockMicros: number, tx: RowWriter): void {
    const before = this.#termsAt(clockMicros);
    if (before === undefined) this.#noted = [];
    this.#become(keptOn(before, how, range, clockMicros), tx);
  }

  /** Narrows the history to `parent`. @returns a function that writes a child's initial retention state */
  part(
    parent: KeyRange,
    clockMicros: number,
    tx: RowWriter,
  ): (child: ShardDescriptor, tx: RowWriter) => void {
    const terms = this.#termsAt(clockMicros);
    if (terms === undefined) return () => {};
    this.#become(respanned(terms, parent, clockMicros), tx);
    return (child, rows) => putTerms(rows, child.id, childTerms(terms, this.#group, child, clockMicros));
  }

  /** Merges `source`, whose last change is at or before `last`. */
  join(source: History, last: number, merged: KeyRange, clockMicros: number, tx: RowWriter): void {
    const before = this.#termsAt(clockMicros);
    const other = { group: source.#group, terms: source.#termsAt(last), last };
    const terms = joinedTerms(before, other, merged, clockMicros);
    if (before === undefined) this.#noted = [];
    if (terms !== undefined) this.#become(terms, tx);
  }

  #termsAt(clockMicros: number): Terms | undefined {
    return this.#terms !== undefined && clockMicros <= this.#terms.untilMicros ? this.#terms : undefined;
  }

  #become(terms: Terms, tx: RowWriter): void {
    putTerms(tx, this.#group, terms);
    this.#terms = terms;
    this.#isKept = true;
    this.#hasNews = true;
  }

  // Local state

  checkpoint(clockMicros: number, tx: OverlayBatch): void {
    if (this.#terms === undefined) return;
    const terms = this.#termsAt(clockMicros);
    if (terms === undefined) {
      this.#isKept = false;
      this.#noted = [];
      this.chunks.clear(tx);
      return;
    }
    if (this.#noted.length > 0) {
      this.chunks.add(this.#noted, terms.spans[0]?.from ?? 0, tx);
      this.#noted = [];
      this.#hasNews = true;
    }
    this.chunks.trim(clockMicros - terms.keepMicros, terms.keepBytes, tx);
  }

  /** Wakes watchers although no key has changed. */
  callAttention(): void {
    this.#hasNews = true;
  }

  /** Whether watchers have something new since the last call. */
  takeNews(): boolean {
    const had = this.#hasNews;
    this.#hasNews = false;
    return had;
  }

  /** @throws ProtocolError */
  load(clockMicros: number): void {
    this.#terms = loadTerms(this.#engine, this.#group);
    this.#noted = [];
    this.#isKept = this.#termsAt(clockMicros) !== undefined;
    this.#hasNews = true;
    if (this.#terms !== undefined) this.chunks.load();
  }
}
