import type { Clock } from "#runtime";
import { type Batch, type Engine, EngineWrapper } from "#storage";

/** The number of recent syncs in the sample. */
const window = 512;

/** Measures the latency of synced writes, for reports and metrics, and counts the bytes written. */
export class MeteredEngine extends EngineWrapper {
  readonly #clock: Clock;
  readonly #durationsMs: number[] = [];
  #at = 0;
  #writtenBytes = 0;

  constructor(engine: Engine, clock: Clock) {
    super(engine);
    this.#clock = clock;
  }

  get writtenBytes(): number {
    return this.#writtenBytes;
  }

  /** The 99th percentile of recent syncs; 0 before the first. */
  get syncP99Ms(): number {
    const sorted = [...this.#durationsMs].sort((a, b) => a - b);
    return sorted[Math.floor(sorted.length * 0.99)] ?? 0;
  }

  override write(batch: Batch, options: { readonly sync: boolean }, done: (error?: Error) => void): void {
    this.#writtenBytes += batch.bytes;
    if (!options.sync) return this.inner.write(batch, options, done);
    const startMs = this.#clock.nowMs();
    this.inner.write(batch, options, (error) => {
      this.#durationsMs[this.#at] = this.#clock.nowMs() - startMs;
      this.#at = (this.#at + 1) % window;
      done(error);
    });
  }
}
