import {
  type Batch,
  byFamily,
  type Engine,
  type Family,
  type Range,
  type Rows,
  type ScanOptions,
} from "../engine.ts";
import { keyText } from "./key-text.ts";
import { type Change, inOrder, overlaid, pageOf, scannedRows } from "./merged-rows.ts";

type Changes = Map<string, Change>;

/**
 * A batch with read-your-writes semantics. Code that applies several entries in one turn uses it to see the
 * effects of the earlier ones before anything is written. It is valid until its batch is written.
 */
export class OverlayBatch implements Batch {
  /** The underlying batch, which is passed to `Engine.write`. */
  readonly batch: Batch;
  readonly #engine: Engine;
  /** Changes that are not indexed yet. Indexing is lazy because most batches are never read. */
  #families: Family[] = [];
  #keys: Uint8Array[] = [];
  #values: (Uint8Array | undefined)[] = [];
  readonly #changes = byFamily((): Changes => new Map());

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
    if (this.#keys.length > 0) {
      for (const [i, key] of this.#keys.entries()) {
        const text = keyText(key);
        this.#changes[this.#families[i] as Family].set(text, { text, key, value: this.#values[i] });
      }
      this.#families = [];
      this.#keys = [];
      this.#values = [];
    }
    return this.#changes[family];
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
