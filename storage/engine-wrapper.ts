import type { Caches } from "./cache/caches.ts";
import type { DiskSpace } from "./disk/free-space.ts";
import type {
  Batch,
  BlobBytes,
  Engine,
  Family,
  Range,
  RangeCursor,
  Reclamation,
  Rows,
  SampledRow,
  ScanOptions,
} from "./engine.ts";

/** Base class of engine decorators. Delegates every call to `inner`. */
export class EngineWrapper implements Engine {
  protected readonly inner: Engine;

  constructor(inner: Engine) {
    this.inner = inner;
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

  cursor(ranges: readonly Range[]): RangeCursor {
    return this.inner.cursor(ranges);
  }

  batch(): Batch {
    return this.inner.batch();
  }

  write(batch: Batch, options: { readonly sync: boolean }, done: (error?: Error) => void): void {
    this.inner.write(batch, options, done);
  }

  approximateSize(range: Range): { readonly bytes: number; readonly keys: number } {
    return this.inner.approximateSize(range);
  }

  sampledRow(family: Family, key: Uint8Array): SampledRow | undefined {
    return this.inner.sampledRow(family, key);
  }

  sampledBytes(range: Range): number {
    return this.inner.sampledBytes(range);
  }

  blobBytes(family: Family): BlobBytes {
    return this.inner.blobBytes(family);
  }

  flush(done: (error?: Error) => void): void {
    this.inner.flush(done);
  }

  compact(range: Range, done: (error?: Error) => void): void {
    this.inner.compact(range, done);
  }

  get reclamation(): Reclamation {
    return this.inner.reclamation;
  }

  get caches(): Caches {
    return this.inner.caches;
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
