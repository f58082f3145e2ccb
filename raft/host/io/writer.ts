import type { Clock } from "#runtime";
import type { Batch, Engine } from "#storage";
import type { HostTiming } from "../config.ts";
import type { HostStats } from "../options.ts";
import type { FailStop } from "./fail-stop.ts";

/** Gives this host's batches to the engine. A write that fails stops the node (R8). */
export class Writer {
  readonly #engine: Engine;
  readonly #clock: Clock;
  readonly #timing: HostTiming;
  readonly #failStop: FailStop;
  readonly #stats: Pick<HostStats, "syncedTurns">;
  /** When the turns' writes under way began, the oldest first, monotonic ms. */
  readonly #underWay: number[] = [];
  #lastSyncMs: number;
  /** Of the syncs since somebody last asked. */
  #syncsMs = 0;
  #syncs = 0;
  #writtenBytes = 0;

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
    this.#lastSyncMs = parts.clock.nowMs();
  }

  /** Of all turns' batches since the start. */
  get writtenBytes(): number {
    return this.#writtenBytes;
  }

  /** For what a crash may take back; it survives as soon as any later synced write does. */
  writeUnsynced(batch: Batch): void {
    this.#engine.write(batch, { sync: false }, (error) => {
      if (error !== undefined) this.#failStop.fail(error);
    });
  }

  /**
   * The turn's batch. `then` runs once it and all before it are written, and durable where they were to be
   * synced; at once where there is nothing to write and nothing to wait for.
   */
  writeTurn(batch: Batch, sync: boolean, then: () => void): void {
    if (batch.size === 0 && this.#underWay.length === 0) return then();
    this.#writtenBytes += batch.bytes;
    this.#underWay.push(this.#clock.nowMs());
    this.#engine.write(batch, { sync }, (error) => {
      if (this.#failStop.stopped) return;
      const beganMs = this.#underWay.shift() ?? 0;
      if (error !== undefined) return this.#failStop.fail(error);
      if (sync) {
        this.#synced(beganMs);
        this.#stats.syncedTurns += 1;
      }
      this.#failStop.guarded(then);
    });
  }

  #synced(beganMs: number): void {
    this.#lastSyncMs = this.#clock.nowMs();
    this.#syncsMs += this.#lastSyncMs - beganMs;
    this.#syncs += 1;
  }

  /** Syncs nothing, to see how long that takes. */
  trySync(): void {
    const beganMs = this.#clock.nowMs();
    this.#engine.write(this.#engine.batch(), { sync: true }, (error) => {
      if (this.#failStop.stopped) return;
      if (error === undefined) this.#synced(beganMs);
      else this.#failStop.fail(error);
    });
  }

  /** What a sync took on average since the last call, ms, one that is still under way included; undefined: none. */
  takeSyncMs(): number | undefined {
    const meanMs = this.#syncs === 0 ? 0 : this.#syncsMs / this.#syncs;
    const oldestMs = this.#clock.nowMs() - (this.#underWay[0] ?? this.#clock.nowMs());
    const isKnown = this.#syncs > 0 || oldestMs > 0;
    this.#syncs = 0;
    this.#syncsMs = 0;
    return isKnown ? Math.max(meanMs, oldestMs) : undefined;
  }

  /** A disk that does not answer: this node keeps silent, so that others take over (R8). */
  get isSlow(): boolean {
    const sinceMs = this.#underWay[0];
    return sinceMs !== undefined && this.#clock.nowMs() - sinceMs > this.#timing.slowWriteMs;
  }

  get sinceSyncMs(): number {
    return this.#clock.nowMs() - this.#lastSyncMs;
  }
}
