import type { Clock } from "#runtime";
import { KeyOrder, keyOrderBytes } from "#shard";
import {
  type Ballast,
  type Batch,
  batchOfPage,
  type Engine,
  EngineWrapper,
  type Erased,
  type Maintenance,
  type PackedPage,
} from "#storage";
import type { DirectoryHistory } from "../lineage/history.ts";

/** The number of recent syncs in the sample. */
const window = 512;

export interface NodeEngineParts {
  readonly engine: Engine;
  readonly history: DirectoryHistory;
  /** Only a real disk has one. */
  readonly ballast: Ballast | undefined;
  readonly clock: Clock;
}

/**
 * The engine of a running node, over the storage stack. It reports each write to the components that must see
 * all of them: the cache of key order, the directory's history (R1) and the ballast (R36). It also times the
 * synced writes, for reports and metrics.
 */
export class NodeEngine extends EngineWrapper {
  override readonly maintenance: Maintenance = {
    ...this.inner.maintenance,
    flush: (done) => this.#flush(done),
  };
  readonly keyOrder: KeyOrder = new KeyOrder(keyOrderBytes(this.caches));
  readonly #parts: NodeEngineParts;
  readonly #durationsMs: number[] = [];
  #at = 0;
  #writtenBytes = 0;
  /** The value of `#writtenBytes` at the start of the last completed flush. */
  #flushedBytes = 0;

  constructor(parts: NodeEngineParts) {
    super(parts.engine);
    this.#parts = parts;
  }

  get writtenBytes(): number {
    return this.#writtenBytes;
  }

  /** The 99th percentile of recent syncs; 0 before the first. */
  get syncP99Ms(): number {
    const sorted = Float64Array.from(this.#durationsMs).sort();
    return sorted[Math.floor(sorted.length * 0.99)] ?? 0;
  }

  override write(batch: Batch, options: { readonly sync: boolean }, done: (error?: Error) => void): void {
    const { history, clock } = this.#parts;
    this.#countWrite(batch);
    this.keyOrder.noteWrite(batch);
    if (!options.sync) return this.inner.write(batch, options, done);
    const startMs = clock.nowMs();
    history.writeSynced(batch, (error) => {
      this.#durationsMs[this.#at] = clock.nowMs() - startMs;
      this.#at = (this.#at + 1) % window;
      done(error);
    });
  }

  protected override ingested(page: PackedPage): void {
    this.#notePage(page, "put");
  }

  protected override erased({ keys }: Erased): void {
    this.#notePage(keys, "delete");
  }

  #notePage(page: PackedPage, operation: "put" | "delete"): void {
    this.#countWrite(page);
    // An empty cache needs no object for each row.
    if (page.family === "data" && this.keyOrder.bytes > 0)
      this.keyOrder.noteWrite(batchOfPage(page, operation));
  }

  #countWrite({ bytes }: Pick<Batch, "bytes">): void {
    this.#writtenBytes += bytes;
    this.#parts.ballast?.grow(this.#writtenBytes - this.#flushedBytes);
  }

  #flush(done: (error?: Error) => void): void {
    const { ballast } = this.#parts;
    const flushedBytes = this.#writtenBytes;
    this.inner.maintenance.flush((error) => {
      if (error !== undefined || ballast === undefined) return done(error);
      this.#flushedBytes = Math.max(this.#flushedBytes, flushedBytes);
      ballast.shrink(this.#writtenBytes - this.#flushedBytes, done);
    });
  }
}
