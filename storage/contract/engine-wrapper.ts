import type {
  Batch,
  Caches,
  DiskSpace,
  Done,
  Engine,
  EraseDone,
  Erased,
  Family,
  Maintenance,
  PackedPage,
  Range,
  RangeCursor,
  RangeSize,
  Rows,
  ScanOptions,
  WriteOptions,
} from "./engine.ts";
import type { Fetches } from "./fetch.ts";

/** Base class of engine decorators. Delegates every call to `inner`. */
export class EngineWrapper implements Engine {
  readonly maintenance: Maintenance;
  readonly caches: Caches;
  readonly fetches: Fetches;
  protected readonly inner: Engine;

  constructor(inner: Engine) {
    this.inner = inner;
    this.maintenance = inner.maintenance;
    this.fetches = inner.fetches;
    this.caches = inner.caches;
  }

  get(family: Family, key: Uint8Array): Uint8Array | undefined {
    return this.inner.get(family, key);
  }

  getMany(family: Family, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    return this.inner.getMany(family, keys);
  }

  scan(range: Range, options: ScanOptions): Rows {
    return this.inner.scan(range, options);
  }

  cursor(ranges: readonly Range[], opened?: () => void): RangeCursor {
    return this.inner.cursor(ranges, opened);
  }

  batch(): Batch {
    return this.inner.batch();
  }

  write(batch: Batch, options: WriteOptions, done: Done): void {
    this.inner.write(batch, options, done);
  }

  prepareIngest(done: (isPrepared: boolean) => void): void {
    this.inner.prepareIngest(done);
  }

  ingest(page: PackedPage, options: WriteOptions, done: Done): void {
    this.inner.ingest(page, options, (error) => {
      if (error === undefined && page.size > 0) this.ingested?.(page);
      done(error);
    });
  }

  erase(range: Range, limit: number, done: EraseDone): void {
    this.inner.erase(range, limit, (erased) => {
      if (!(erased instanceof Error)) this.erased?.(erased, range);
      done(erased);
    });
  }

  /**
   * A layer that remembers rows, or their absence, follows ingests here. That is after the write, because a
   * read can find the rows absent until then.
   * @param page - not empty
   */
  protected ingested?(page: PackedPage): void;

  /** The same for erases. */
  protected erased?(erased: Erased, range: Range): void;

  approximateSize(range: Range): RangeSize {
    return this.inner.approximateSize(range);
  }

  get syncs(): number {
    return this.inner.syncs;
  }

  diskSpace(): DiskSpace {
    return this.inner.diskSpace();
  }

  close(): Promise<void> {
    return this.inner.close();
  }
}
