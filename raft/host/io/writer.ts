import { type Clock, Pace } from "#runtime";
import {
  type Batch,
  type Engine,
  type PackedPage,
  PackedRows,
  pressureOf,
  type Range,
  type WritePressure,
} from "#storage";
import type { HostTiming } from "../config.ts";
import type { HostStats } from "../options.ts";
import type { FailStop } from "./fail-stop.ts";

/** Submits the host's batches to the engine and measures sync latency. A failed write stops the node (R8). */
export class Writer {
  readonly #engine: Engine;
  readonly #clock: Clock;
  readonly #timing: HostTiming;
  readonly #failStop: FailStop;
  readonly #stats: Pick<HostStats, "syncedTurns">;
  /** Start times of the turns' in-flight writes, oldest first, in monotonic ms. */
  readonly #inFlight: number[] = [];
  #lastSyncMs: number;
  /** Total duration and count of the syncs since the last `takeSyncMs`. */
  #syncsMs = 0;
  #syncs = 0;
  #writtenBytes = 0;
  #pressure: WritePressure;
  readonly #background: Pace;

  constructor(parts: {
    readonly engine: Engine;
    readonly clock: Clock;
    readonly timing: HostTiming;
    readonly failStop: FailStop;
    readonly stats: Pick<HostStats, "syncedTurns">;
  }) {
    this.#engine = parts.engine;
    this.#clock = parts.clock;
    this.#timing = parts.timing;
    this.#failStop = parts.failStop;
    this.#stats = parts.stats;
    this.#pressure = pressureOf(parts.engine);
    this.#background = new Pace(parts.clock);
    this.#lastSyncMs = parts.clock.nowMs();
  }

  /** Total size of all turns' batches since the host started. */
  get writtenBytes(): number {
    return this.#writtenBytes;
  }

  /** The store's pressure at the last turn. Every tick has a turn. */
  get pressure(): WritePressure {
    return this.#pressure;
  }

  /** Whether snapshots and deletions of replicas must wait, to keep to the store's rate (R102). */
  get holdsBackground(): boolean {
    return !this.#background.isOpen(this.#pressure.bytesPerS);
  }

  /** Writes a batch that a crash may lose. It becomes durable with the next synced write. */
  writeUnsynced(batch: Batch): void {
    this.#spend(batch);
    this.#engine.write(batch, { sync: false }, (error) => {
      if (error !== undefined) this.#failStop.fail(error);
    });
  }

  /** Writes rows in the background, as `Engine.ingest` does. */
  ingest(page: PackedPage, then: () => void): void {
    this.#spend(page);
    this.#engine.ingest(page, { sync: false }, (error) => this.#continue(error, then));
  }

  /** Deletes rows in the background, as `Engine.erase` does. `then` receives the rest of the range. */
  erase(range: Range, limit: number, then: (rest: Range | undefined) => void): void {
    this.#engine.erase(range, limit, (erased) => {
      if (erased instanceof Error) return this.#failStop.fail(erased);
      this.#spend(erased.keys);
      this.#failStop.guarded(() => then(erased.rest));
    });
  }

  /** Makes all earlier ingests and erases durable. */
  syncIngests(then: () => void): void {
    const noRows = PackedRows.of({ family: "data", rows: [] });
    this.#engine.ingest(noRows, { sync: true }, (error) => this.#continue(error, then));
  }

  #continue(error: Error | undefined, then: () => void): void {
    if (error === undefined) this.#failStop.guarded(then);
    else this.#failStop.fail(error);
  }

  #spend({ bytes }: Pick<Batch, "bytes">): void {
    if (Number.isFinite(this.#pressure.bytesPerS)) this.#background.spend(bytes);
  }

  /**
   * Writes a turn's batch. `then` runs once this batch and all earlier ones are written, and synced if
   * requested. It runs immediately if the batch is empty and no write is in flight.
   */
  writeTurn(batch: Batch, sync: boolean, then: () => void): void {
    this.#pressure = pressureOf(this.#engine);
    if (batch.size === 0 && this.#inFlight.length === 0) return then();
    this.#writtenBytes += batch.bytes;
    this.#inFlight.push(this.#clock.nowMs());
    this.#engine.write(batch, { sync }, (error) => {
      if (this.#failStop.stopped) return;
      const startMs = this.#inFlight.shift() ?? 0;
      if (error !== undefined) return this.#failStop.fail(error);
      if (sync) {
        this.#synced(startMs);
        this.#stats.syncedTurns += 1;
      }
      this.#failStop.guarded(then);
    });
  }

  #synced(startMs: number): void {
    this.#lastSyncMs = this.#clock.nowMs();
    this.#syncsMs += this.#lastSyncMs - startMs;
    this.#syncs += 1;
  }

  /** Syncs an empty batch to measure sync latency. */
  probeSync(): void {
    const startMs = this.#clock.nowMs();
    this.#engine.write(this.#engine.batch(), { sync: true }, (error) => {
      if (this.#failStop.stopped) return;
      if (error === undefined) this.#synced(startMs);
      else this.#failStop.fail(error);
    });
  }

  /**
   * Mean sync latency in ms since the last call, or the age of the oldest in-flight write if larger; else
   * undefined.
   */
  takeSyncMs(): number | undefined {
    const meanMs = this.#syncs === 0 ? 0 : this.#syncsMs / this.#syncs;
    const oldestMs = this.#clock.nowMs() - (this.#inFlight[0] ?? this.#clock.nowMs());
    const isKnown = this.#syncs > 0 || oldestMs > 0;
    this.#syncs = 0;
    this.#syncsMs = 0;
    return isKnown ? Math.max(meanMs, oldestMs) : undefined;
  }

  /** Whether a write has stalled. The node then stops sending heartbeats, so that others take over (R8). */
  get isSlow(): boolean {
    const sinceMs = this.#inFlight[0];
    return sinceMs !== undefined && this.#clock.nowMs() - sinceMs > this.#timing.slowWriteMs;
  }

  get sinceSyncMs(): number {
    return this.#clock.nowMs() - this.#lastSyncMs;
  }
}
