import type { Ailment } from "#proto";
import type { Clock, Logger } from "#runtime";
import { type Engine, type Room, roomOf } from "#storage";
import type { HostTiming } from "../config.ts";
import type { Writer } from "../io/writer.ts";
import type { Liveness } from "./liveness.ts";
import { SlowSyncs } from "./slow-syncs.ts";

/** Between two looks at free space: a disk may fill at a gigabyte a second. */
const ticksPerSpace = 4;
/** Between two looks at what syncs take. */
const heartbeatsPerSyncs = 10;

/** What is wrong with this node's disk, so that others should lead in its stead (R39). */
export class Health {
  readonly #engine: Engine;
  readonly #clock: Clock;
  readonly #writer: Writer;
  readonly #liveness: Liveness;
  readonly #logger: Logger;
  readonly #syncs: SlowSyncs;
  readonly #spaceEveryMs: number;
  readonly #syncsEveryMs: number;
  #room: Room = "enough";
  #syncMs: number | undefined;
  #spaceAtMs = Number.NEGATIVE_INFINITY;
  #syncsAtMs: number;

  constructor(parts: {
    readonly engine: Engine;
    readonly clock: Clock;
    readonly writer: Writer;
    readonly liveness: Liveness;
    readonly logger: Logger;
    readonly timing: HostTiming;
  }) {
    this.#engine = parts.engine;
    this.#clock = parts.clock;
    this.#writer = parts.writer;
    this.#liveness = parts.liveness;
    this.#logger = parts.logger;
    const { tickMs, heartbeatMs, slowSyncMs } = parts.timing;
    this.#syncs = new SlowSyncs(slowSyncMs);
    this.#spaceEveryMs = ticksPerSpace * tickMs;
    this.#syncsEveryMs = heartbeatsPerSyncs * heartbeatMs;
    this.#syncsAtMs = parts.clock.nowMs();
  }

  get ailment(): Ailment | undefined {
    if (this.#room === "none") return "no_space";
    if (this.#room === "low") return "low_space";
    return this.#syncs.slow ? "slow_disk" : undefined;
  }

  /** What a sync took here lately, ms; undefined before the first. */
  get syncMs(): number | undefined {
    return this.#syncMs;
  }

  /** Once a tick. @returns whether there is another ailment now, or none any more */
  look(): boolean {
    const before = this.ailment;
    const nowMs = this.#clock.nowMs();
    if (nowMs - this.#spaceAtMs >= this.#spaceEveryMs) {
      this.#spaceAtMs = nowMs;
      this.#room = roomOf(this.#engine.diskSpace(), this.#room);
    }
    if (nowMs - this.#syncsAtMs >= this.#syncsEveryMs) {
      this.#syncsAtMs = nowMs;
      this.#lookAtSyncs();
    }
    const { ailment } = this;
    if (ailment === before) return false;
    const { freeBytes } = this.#engine.diskSpace();
    const found = { ailment, syncMs: this.#syncMs, freeBytes };
    if (ailment === undefined) this.#logger.info(found, "this node's disk is well again");
    else this.#logger.warn(found, "something is wrong with this node's disk: others shall lead");
    return true;
  }

  #lookAtSyncs(): void {
    const syncMs = this.#writer.takeSyncMs();
    if (syncMs !== undefined) {
      this.#syncMs = syncMs;
      this.#syncs.look(syncMs, this.#liveness.syncsMs());
    }
    // Where nobody writes, only a try can show at the next look that it is well again.
    if (this.#syncs.slow) this.#writer.trySync();
  }
}
