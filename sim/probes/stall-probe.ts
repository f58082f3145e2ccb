import { type Batch, type Engine, EngineWrapper, pressureOf } from "#storage";
import { Violation } from "../checker/violation.ts";
import type { Monitor } from "./monitor.ts";

/** Sits beneath the journal, and reports a write that RocksDB would block the event loop for (R102). */
export class StallProbe extends EngineWrapper {
  readonly #node: string;
  readonly #monitor: Monitor;
  readonly #isRunning: () => boolean;

  /** @param isRunning - false during the journal's replay, which may block */
  constructor(base: Engine, node: string, monitor: Monitor, isRunning: () => boolean) {
    super(base);
    this.#node = node;
    this.#monitor = monitor;
    this.#isRunning = isRunning;
  }

  override write(batch: Batch, options: { readonly sync: boolean }, done: (error?: Error) => void): void {
    if (pressureOf(this.inner).bytesPerS === 0 && this.#isRunning()) {
      this.#monitor.check(() => {
        throw new Violation("no write stall", `${this.#node} wrote to a stalled store (R102)`);
      });
    }
    this.inner.write(batch, options, done);
  }
}
