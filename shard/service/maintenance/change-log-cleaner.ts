import { encodeNoop } from "#proto";
import { EarliestTimer } from "#runtime";
import type { ShardStateMachine } from "../../apply/state-machine.ts";
import { type MaintenanceContext, MaintenanceQueue } from "./maintenance-queue.ts";

/** How often shards are checked for a lapsed change log. */
const pollEveryMs = 60_000;

/**
 * Proposes a no-op in each shard whose retention has ended by the wall clock. Retention lapses only by the
 * shard's clock, which stands still while the shard is idle. `LapsedChunks` then deletes the chunks.
 */
export class ChangeLogCleaner {
  readonly #context: MaintenanceContext;
  readonly #queue: MaintenanceQueue;
  readonly #timer: EarliestTimer;

  constructor(context: MaintenanceContext) {
    this.#context = context;
    this.#queue = new MaintenanceQueue(context, {
      inFlightMax: 8,
      pauseMs: 100,
      commandFor: (machine) => (this.#needsNoop(machine) ? encodeNoop() : undefined),
    });
    this.#timer = new EarliestTimer(context.clock, () => this.#poll());
    this.#timer.schedule(pollEveryMs);
  }

  close(): void {
    this.#timer.close();
    this.#queue.close();
  }

  #poll(): void {
    const { shards } = this.#context;
    for (const group of shards.led()) {
      const machine = shards.find(group)?.machine;
      if (machine !== undefined && this.#needsNoop(machine)) this.#queue.add(group);
    }
    this.#timer.schedule(pollEveryMs);
  }

  #needsNoop({ changeLog, clockMicros }: ShardStateMachine): boolean {
    return (
      changeLog.hasLapsedChunks(this.#context.clock.wallMicros()) && !changeLog.hasLapsedChunks(clockMicros)
    );
  }
}
