import type { Batch, Engine, Family, Range, Rows, ScanOptions } from "../engine.ts";
import { keyText } from "./key-text.ts";
import { type Change, inOrder, overlaid, pageOf, scannedRows } from "./merged-rows.ts";

type Changes = Map<string, Change>;

/**
 * A batch that reads its own changes: for code that applies several entries in one turn and must see what
 * the earlier ones did before anything is written. Valid until its batch is written; then make another.
 */
export class OverlayBatch implements Batch {
  /** The batch beneath; this is what is handed to `Engine.write`. */
  readonly batch: Batch;
  readonly #engine: Engine;
  /** Not looked at yet: most batches are never read. */
  #families: Family[] = [];
  #keys: Uint8Array[] = [];
  #values: (Uint8Array | undefined)[] = [];
  readonly #changes: Readonly<Record<Family, Changes>> = {
    raft: new Map(),
    data: new Map(),
    history: new Map(),
    meta: new Map(),
  };

  /** @param batch - empty, or with changes this overlay need not see; by default a new one */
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
    this.#note(family, key, value);
  }

  delete(family: Family, key: Uint8Array): void {
    this.batch.delete(family, key);
    this.#note(family, key, undefined);
  }

  #note(family: Family, key: Uint8Array, value: Uint8Array | undefined): void {
    this.#families.push(family);
    this.#keys.push(key);
    this.#values.push(value);
  }

  /** Of one family, by key, the last change of each. */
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

  /** As `Engine.scan`, with the batch's changes in it. Looks at each of them: not for each put. */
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
