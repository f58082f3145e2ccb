import type { Batch, Engine, Family, Range, Rows, ScanOptions } from "../engine.ts";
import { keyText } from "./key-text.ts";
import { type Change, inOrder, overlaid, pageOf, scannedRows } from "./merged-rows.ts";

type Changes = Map<string, Change>;

/** The last change of each key of a family, among the first `count` changes of the batch. */
interface Index {
  readonly changes: Changes;
  count: number;
}

/**
 * A batch with read-your-writes semantics. Code that applies several entries in one turn uses it to see the
 * effects of the earlier ones before anything is written. It is valid until its batch is written.
 */
export class OverlayBatch implements Batch {
  /** The underlying batch, which is passed to `Engine.write`. */
  readonly batch: Batch;
  readonly #engine: Engine;
  /** All changes. A family is indexed only when it is read, because most never are. */
  readonly #families: Family[] = [];
  readonly #keys: Uint8Array[] = [];
  readonly #values: (Uint8Array | undefined)[] = [];
  readonly #indexes: { [F in Family]?: Index } = {};

  /** @param batch - by default a new one; the overlay does not see changes that it already holds */
  constructor(engine: Engine, batch: Batch = engine.batch()) {
    this.#engine = engine;
    this.batch = batch;
  }

  get size(): number {
    return this.batch.size;
  }

  get bytes(): number {
    return this.batch.bytes;
  }

  put(family: Family, key: Uint8Array, value: Uint8Array): void {
    this.batch.put(family, key, value);
    this.#record(family, key, value);
  }

  delete(family: Family, key: Uint8Array): void {
    this.batch.delete(family, key);
    this.#record(family, key, undefined);
  }

  #record(family: Family, key: Uint8Array, value: Uint8Array | undefined): void {
    this.#families.push(family);
    this.#keys.push(key);
    this.#values.push(value);
  }

  /** Returns the last change of each key in a family. */
  #changesOf(family: Family): Changes {
    this.#indexes[family] ??= { changes: new Map(), count: 0 };
    const index = this.#indexes[family];
    for (; index.count < this.#keys.length; index.count++) {
      if (this.#families[index.count] !== family) continue;
      const key = this.#keys[index.count] as Uint8Array;
      const text = keyText(key);
      index.changes.set(text, { text, key, value: this.#values[index.count] });
    }
    return index.changes;
  }

  get(family: Family, key: Uint8Array): Uint8Array | undefined {
    const changes = this.#changesOf(family);
    const change = changes.size > 0 ? changes.get(keyText(key)) : undefined;
    return change === undefined ? this.#engine.get(family, key) : change.value;
  }

  /** Like `Engine.scan`, with the batch's changes. It visits every change, so do not call it per put. */
  scan(range: Range, options: ScanOptions): Rows {
    const { limit, reverse = false } = options;
    const changes = this.#changesIn(range);
    if (changes.length === 0) return this.#engine.scan(range, options);
    const older = scannedRows(this.#engine, range, limit, reverse);
    return pageOf(overlaid(older, inOrder(changes, reverse), reverse), options);
  }

  #changesIn(range: Range): Change[] {
    const start = keyText(range.start);
    const end = range.end && keyText(range.end);
    const inside: Change[] = [];
    for (const change of this.#changesOf(range.family).values()) {
      if (change.text >= start && (end === undefined || change.text < end)) inside.push(change);
    }
    return inside;
  }
}
