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
 * The changes of a shard's keys, for those who follow them. Kept only while somebody does (docs/adr/0010): else noting
 * one costs the look at a flag.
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

  /** As entries say; they may be over. */
  get terms(): Terms | undefined {
    return this.#terms;
  }

  /** Its time is over, and there are rows of it still. */
  isLeft(nowMicros: number): boolean {
    return this.#terms !== undefined && this.#termsAt(nowMicros) === undefined && !this.chunks.isEmpty;
  }

  /** @param row - of its key in `data`; @param value - what stands there now */
  put(row: Uint8Array, value: Uint8Array): void {
    if (this.#isKept) this.#noted.push({ kind: "put", row, value });
  }

  /** A key is gone that was there. */
  gone(kind: "delete" | "expire", row: Uint8Array, revision: number): void {
    if (this.#isKept) this.#noted.push({ kind, row, revision });
  }

  // ---- What entries say of it

  /** Changes are kept from here on, or for longer than was said before. */
  keep(how: KeepHistory, range: KeyRange, clockMicros: number, tx: RowWriter): void {
    const before = this.#termsAt(clockMicros);
    if (before === undefined) this.#noted = [];
    this.#become(keptOn(before, how, range, clockMicros), tx);
  }

  /** `children` have the keys that the shard lacks from here on. @returns writes what each of them begins with */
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

  /** `source` ended here; its last change was at `last` or before. */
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

  // ---- What this replica does about it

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

  /** Whoever follows is to be answered, though no key has changed. */
  callAttention(): void {
    this.#hasNews = true;
  }

  /** Is there something to tell since the last time this was asked? */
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
