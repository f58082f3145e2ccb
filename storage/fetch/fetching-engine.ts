import type { DiskReader, RangeRead } from "../contract/disk-reader.ts";
import type {
  Batch,
  Done,
  Engine,
  Erased,
  Family,
  PackedPage,
  Range,
  RangeSize,
  Rows,
  ScanOptions,
  WriteOptions,
} from "../contract/engine.ts";
import { EngineWrapper } from "../contract/engine-wrapper.ts";
import { type Fetch, type Fetches, missed } from "../contract/fetch.ts";
import { keyText } from "../rows/key-text.ts";
import { batchOfPage, changesOf } from "../rows/op-batch.ts";
import { rangeOf, spanOf } from "../rows/spans.ts";
import { HeldRows } from "./held-rows.ts";
import { type FetchContext, RowFetch } from "./row-fetch.ts";
import { FetchScheduler, type SchedulerParts } from "./scheduler.ts";

/**
 * Keeps the reads of an attempt from waiting for the disk, and serves them from the rows that were fetched
 * for them. It lies directly above the base, so it sees every write, and the layers above it need no
 * asynchronous reads: a miss passes through them as an exception.
 */
export class FetchingEngine extends EngineWrapper {
  override readonly fetches: Fetches;
  readonly #reader: DiskReader;
  readonly #held: HeldRows<Fetch> = new HeldRows();
  readonly #context: FetchContext;

  /** @param parts - its reader reads `base` */
  constructor(base: Engine, parts: SchedulerParts) {
    super(base);
    const { reader, clock, limits } = parts;
    const scheduler = new FetchScheduler(parts, this.#held);
    const reads = { background: 0, blocking: 0 };
    this.#reader = reader;
    this.#context = { scheduler, clock, limits, reads, current: undefined, misses: undefined };
    this.fetches = {
      begin: () => new RowFetch(this.#context),
      cancelAll: () => scheduler.releaseAll(),
      reads,
    };
  }

  override get(family: Family, key: Uint8Array): Uint8Array | undefined {
    const value = this.#find(family, key);
    if (value === missed) throw missed;
    return value;
  }

  /** Reports all its misses together. */
  override getMany(family: Family, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    const values = keys.map((key) => this.#find(family, key));
    if (values.every((value) => value !== missed)) return values;
    throw missed;
  }

  #find(family: Family, key: Uint8Array): Uint8Array | undefined | typeof missed {
    const { current, misses, reads } = this.#context;
    const held = this.#held.get(current, family, key);
    const value = held === missed ? this.#reader.peek(family, key) : held;
    if (value !== missed) return value;
    if (misses !== undefined) {
      misses.reads.push({ family, key: keyText(key) });
      return missed;
    }
    reads.blocking += 1;
    return this.inner.get(family, key);
  }

  override scan(range: Range, options: ScanOptions): Rows {
    const { current, misses, reads } = this.#context;
    const { family } = range;
    const ranges = this.#held.rangesOf(current, family);
    const inMemory = ranges === undefined ? this.#reader.peekRange(range, options) : missed;
    if (inMemory !== missed) return inMemory;
    const { start, end } = spanOf(range);
    const { limit, maxBytes = Number.POSITIVE_INFINITY, reverse = false } = options;
    if (!(limit > 0) || start >= end) return { rows: [], finished: limit > 0 };
    // A scan returns its first row however small its limit of bytes is.
    const read: RangeRead = {
      family,
      start,
      end,
      reverse,
      limit,
      maxBytes: Math.max(1, maxBytes),
      aheadBytes: 0,
    };
    const page = ranges?.scan(read) ?? { rows: [], finished: false, rest: read };
    if (page.rest === undefined) return page;
    if (misses !== undefined) {
      misses.reads.push(page.rest);
      misses.scanRows += page.rest.limit;
      throw missed;
    }
    reads.blocking += 1;
    const { rows, finished } = this.inner.scan(rangeOf(family, page.rest), page.rest);
    return { rows: page.rows.concat(rows), finished };
  }

  override approximateSize(range: Range): RangeSize {
    const measure = (): RangeSize => this.inner.approximateSize(range, this);
    if (this.#context.current !== undefined) return measure();
    const size = this.fetches.begin().attempt(measure);
    return size === missed ? { bytes: this.maintenance.sampledBytes(range), keys: 0 } : size;
  }

  override write(batch: Batch, options: WriteOptions, done: Done): void {
    this.#held.written(changesOf(batch));
    this.inner.write(batch, options, done);
  }

  protected override ingested(page: PackedPage): void {
    if (this.#held.mayHold(page)) this.#held.written(batchOfPage(page, "put"));
  }

  protected override erased({ keys }: Erased): void {
    if (this.#held.mayHold(keys)) this.#held.written(batchOfPage(keys, "delete"));
  }

  override close(): Promise<void> {
    this.fetches.cancelAll();
    return this.inner.close();
  }
}
