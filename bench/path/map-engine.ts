import { invariant } from "#runtime";
import {
  type Batch,
  type Caches,
  type Engine,
  type Family,
  type Fetches,
  families,
  type Maintenance,
  noCaches,
  noFetches,
  type Range,
  type RangeCursor,
  type Rows,
  type ScanOptions,
} from "#storage";
import { eraseByWrite, ingestByWrite } from "#storage/testing";
import type { EventLoop } from "./event-loop.ts";

interface Row {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

interface Pending {
  isDurable: boolean;
  readonly done: () => void;
}

class MapBatch implements Batch {
  readonly changes: { readonly family: Family; readonly key: Uint8Array; readonly value?: Uint8Array }[] = [];
  bytes = 0;

  get size(): number {
    return this.changes.length;
  }

  put(family: Family, key: Uint8Array, value: Uint8Array): void {
    this.changes.push({ family, key, value });
    this.bytes += key.length + value.length;
  }

  delete(family: Family, key: Uint8Array): void {
    this.changes.push({ family, key });
    this.bytes += key.length;
  }
}

/**
 * An engine on plain Maps that never loses data. Gets and puts are as cheap as possible, because the engine
 * is not what is measured. A scan visits every row of its family. Syncs are asynchronous and may overlap.
 */
export class MapEngine implements Engine {
  readonly caches: Caches = noCaches;
  readonly maintenance: Maintenance = {
    sampledRow: () => undefined,
    sampledBytes: () => 0,
    blobBytes: () => ({ total: 0, garbage: 0 }),
    reclamation: () => ({ garbageBytes: 0, compactions: 0 }),
    flush: (done) => done(),
    compact: (_range, done) => done(),
  };
  /** Rows put or deleted since the start. */
  rowsWritten = 0;
  syncs = 0;
  /** Scans, and ranges of cursors. RocksDB positions an iterator for each. */
  seeks = 0;
  readonly fetches: Fetches = noFetches;
  readonly #loop: EventLoop;
  readonly #syncMs: number;
  readonly #rows: Readonly<Record<Family, Map<string, Row>>>;
  /** Oldest first, which is the order of their callbacks. */
  readonly #pending: Pending[] = [];

  constructor(loop: EventLoop, syncMs: number) {
    this.#loop = loop;
    this.#syncMs = syncMs;
    this.#rows = { raft: new Map(), data: new Map(), history: new Map(), meta: new Map() };
  }

  get(family: Family, key: Uint8Array): Uint8Array | undefined {
    return this.#rows[family].get(textOf(key))?.value;
  }

  getMany(family: Family, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    return keys.map((key) => this.get(family, key));
  }

  scan(range: Range, options: ScanOptions): Rows {
    const { limit, maxBytes = Number.POSITIVE_INFINITY, reverse = false } = options;
    const found = this.#find(range);
    if (reverse) found.reverse();
    const rows: Uint8Array[] = [];
    let bytes = 0;
    for (const { key, value } of found) {
      if (rows.length >= 2 * limit || bytes >= maxBytes) break;
      rows.push(key, value);
      bytes += key.length + value.length;
    }
    return { rows, finished: rows.length < 2 * limit && bytes < maxBytes };
  }

  cursor(ranges: readonly Range[], opened?: () => void): RangeCursor {
    const parts = ranges.map((range) => ({ family: range.family, found: this.#find(range) }));
    opened?.();
    return {
      next: (limit, maxBytes, done) => {
        while (parts[0]?.found.length === 0) parts.shift();
        const [part] = parts;
        if (part === undefined) return done("end");
        const rows: Uint8Array[] = [];
        for (let bytes = 0; rows.length < 2 * limit && bytes < maxBytes;) {
          const row = part.found.shift();
          if (row === undefined) break;
          rows.push(row.key, row.value);
          bytes += row.key.length + row.value.length;
        }
        done({ family: part.family, rows });
      },
      close: () => {
        parts.length = 0;
      },
    };
  }

  /** The rows of a range, in order. */
  #find(range: Range): Row[] {
    this.seeks += 1;
    const start = textOf(range.start);
    const end = range.end && textOf(range.end);
    const found: [string, Row][] = [];
    for (const entry of this.#rows[range.family]) {
      if (entry[0] >= start && (end === undefined || entry[0] < end)) found.push(entry);
    }
    return found.sort(([a], [b]) => (a < b ? -1 : 1)).map(([, row]) => row);
  }

  batch(): Batch {
    return new MapBatch();
  }

  write(batch: Batch, options: { readonly sync: boolean }, done: (error?: Error) => void): void {
    invariant(batch instanceof MapBatch, "a batch is written to the engine that made it");
    this.rowsWritten += batch.size;
    for (const { family, key, value } of batch.changes) {
      if (value === undefined) {
        this.#rows[family].delete(textOf(key));
      } else {
        this.#rows[family].set(textOf(key), { key, value });
      }
    }
    const pending = { isDurable: !options.sync, done: () => done() };
    this.#pending.push(pending);
    if (!options.sync) return this.#notifyDurable();
    this.syncs += 1;
    this.#loop.arrive(this.#syncMs, () => {
      pending.isDurable = true;
      this.#notifyDurable();
    });
  }

  #notifyDurable(): void {
    while (this.#pending[0]?.isDurable === true) this.#pending.shift()?.done();
  }

  /** Always empty, so that size triggers no split, move or compaction. */
  prepareIngest(done: (isPrepared: boolean) => void): void {
    this.write(this.batch(), { sync: true }, (error) => done(error === undefined));
  }

  ingest(...call: Parameters<Engine["ingest"]>): void {
    ingestByWrite(this, ...call);
  }

  erase(...call: Parameters<Engine["erase"]>): void {
    eraseByWrite(this, ...call);
  }

  approximateSize(): { readonly bytes: number; readonly keys: number } {
    return { bytes: 0, keys: 0 };
  }

  diskSpace(): { readonly freeBytes: number; readonly totalBytes: number } {
    return { freeBytes: 2 ** 40, totalBytes: 2 ** 40 };
  }

  close(): Promise<void> {
    for (const family of families) this.#rows[family].clear();
    return Promise.resolve();
  }
}

function textOf(key: Uint8Array): string {
  const bytes = key instanceof Buffer ? key : Buffer.from(key.buffer, key.byteOffset, key.byteLength);
  return bytes.toString("latin1");
}
