import type { Batch, Engine, Family, Range, Rows, ScanOptions } from "../contract/engine.ts";
import { readEach } from "../contract/fetch.ts";
import { KeyMap } from "./key-map.ts";
import { keyText } from "./key-text.ts";
import {
  type Change,
  inOrder,
  overlaid,
  pageOf,
  type Row,
  restOf,
  rowsOf,
  scannedRows,
} from "./merged-rows.ts";
import { OpBatch } from "./op-batch.ts";
import { SortedMap } from "./sorted-map.ts";

/** Sorting a family's changes costs about as much as this many scans that visit them all. */
const unsortedScansMax = 16;

/** For each family. */
const preloadedBytesMax = 8 * 2 ** 20;

/** A key and its value, or its deletion. Only a scan needs its text. */
class KeyValue implements Change {
  readonly key: Uint8Array;
  readonly value: Uint8Array | undefined;
  #text: string | undefined;

  constructor(key: Uint8Array, value: Uint8Array | undefined) {
    this.key = key;
    this.value = value;
  }

  get text(): string {
    this.#text ??= keyText(this.key);
    return this.#text;
  }
}

/** The last change of each key of a family, among the first `count` changes of the batch. */
interface Index {
  readonly changes: KeyMap<Change>;
  /** Rows of the engine that `preload` has read. */
  preloaded: KeyMap<Change>;
  preloadedBytes: number;
  count: number;
  scans: number;
  /** The same changes, once the family is scanned often. */
  sorted: SortedMap<Change> | undefined;
}

function pageName({ family, start, end }: Range, { limit, maxBytes, reverse = false }: ScanOptions): string {
  const bounds = `${start.length} ${end?.length} ${keyText(start)}${end === undefined ? "" : keyText(end)}`;
  return `${family} ${limit} ${maxBytes} ${reverse} ${bounds}`;
}

/**
 * A batch with read-your-writes semantics. Code that applies several entries in one turn uses it to see the
 * effects of the earlier ones before anything is written. It is valid until its batch is written.
 */
export class OverlayBatch implements Batch {
  /** The underlying batch, which is passed to `Engine.write`. */
  readonly batch: Batch;
  /** The bytes of all values that were read through the overlay so far. */
  readBytes = 0;
  /** The rows that its scans have returned so far. */
  scannedRows = 0;
  readonly #engine: Engine;
  /** All changes. A family is indexed only when it is read, because most never are. */
  readonly #changes = new OpBatch();
  readonly #indexes: { [F in Family]?: Index } = {};
  /** The engine's pages that `preloadPage` has read, without the batch's changes. */
  #pages: Map<string, Rows> | undefined;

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
    this.#changes.put(family, key, value);
  }

  delete(family: Family, key: Uint8Array): void {
    this.batch.delete(family, key);
    this.#changes.delete(family, key);
  }

  #indexOf(family: Family): Index {
    this.#indexes[family] ??= {
      changes: new KeyMap(),
      preloaded: new KeyMap(),
      preloadedBytes: 0,
      count: 0,
      scans: 0,
      sorted: undefined,
    };
    const index = this.#indexes[family];
    const { families, keys, values } = this.#changes;
    for (; index.count < keys.length; index.count++) {
      if (families[index.count] !== family) continue;
      const change = new KeyValue(keys[index.count] as Uint8Array, values[index.count]);
      index.changes.set(change);
      index.sorted?.set(change.text, change);
    }
    return index;
  }

  get(family: Family, key: Uint8Array): Uint8Array | undefined {
    const value = this.#find(family, key);
    this.readBytes += value?.length ?? 0;
    return value;
  }

  #find(family: Family, key: Uint8Array): Uint8Array | undefined {
    const { changes, preloaded } = this.#indexOf(family);
    const change = changes.get(key) ?? preloaded.get(key);
    return change === undefined ? this.#engine.get(family, key) : change.value;
  }

  /**
   * Reads rows for later calls of `get`, which then do not depend on what the caches evict (R101). Rows
   * beyond `preloadedBytesMax` are left out.
   */
  preload(family: Family, keys: readonly Uint8Array[]): void {
    const index = this.#indexOf(family);
    const { changes, preloaded } = index;
    readEach(keys, (key) => {
      if (index.preloadedBytes > preloadedBytesMax || (changes.get(key) ?? preloaded.get(key))) return;
      const value = this.#engine.get(family, key);
      preloaded.set(new KeyValue(key, value));
      index.preloadedBytes += value?.length ?? 0;
      this.readBytes += value?.length ?? 0;
    });
  }

  /** Frees the preloaded rows. */
  dropPreloaded(): void {
    for (const index of Object.values(this.#indexes)) {
      if (!index.preloaded.isEmpty) index.preloaded = new KeyMap();
      index.preloadedBytes = 0;
    }
  }

  /** Forgets all that was read from the engine. Must follow any other write to it. */
  forgetReads(): void {
    this.dropPreloaded();
    this.#pages = undefined;
  }

  /** Like `Engine.scan`, with the batch's changes. */
  scan(range: Range, options: ScanOptions): Rows {
    return this.#overlay(range, options, this.#takePage(range, options) ?? this.#engine.scan(range, options));
  }

  /** Like `scan`, and keeps the engine's page for the next `scan` with the same arguments. */
  preloadPage(range: Range, options: ScanOptions): Rows {
    const stored = this.#engine.scan(range, options);
    this.#pages ??= new Map();
    this.#pages.set(pageName(range, options), stored);
    return this.#overlay(range, options, stored);
  }

  #takePage(range: Range, options: ScanOptions): Rows | undefined {
    if (this.#pages === undefined) return undefined;
    const name = pageName(range, options);
    const page = this.#pages.get(name);
    this.#pages.delete(name);
    return page;
  }

  #overlay(range: Range, options: ScanOptions, stored: Rows): Rows {
    const { reverse = false } = options;
    const changes = this.changesIn(range);
    const older = this.#rowsFrom(stored, range, options);
    const page =
      changes.length === 0 ? stored : pageOf(overlaid(older, inOrder(changes, reverse), reverse), options);
    for (const { length } of page.rows) this.readBytes += length;
    this.scannedRows += page.rows.length / 2;
    return page;
  }

  *#rowsFrom(first: Rows, range: Range, { limit, reverse = false }: ScanOptions): Generator<Row> {
    yield* rowsOf(first);
    const rest = restOf(range, first, reverse);
    if (rest !== undefined) yield* scannedRows(this.#engine, rest, limit, reverse);
  }

  /** The last change of each key in `range`, in any order. */
  changesIn(range: Range): Change[] {
    const start = keyText(range.start);
    const end = range.end && keyText(range.end);
    const inside: Change[] = [];
    const index = this.#indexOf(range.family);
    index.scans += 1;
    if (index.scans <= unsortedScansMax) {
      for (const change of index.changes.values())
        if (change.text >= start && (end === undefined || change.text < end)) inside.push(change);
      return inside;
    }
    if (index.sorted === undefined) {
      index.sorted = new SortedMap(() => 0);
      for (const change of index.changes.values()) index.sorted.set(change.text, change);
    }
    index.sorted.walk(start, end, false, (_, change) => inside.push(change) > 0);
    return inside;
  }
}
