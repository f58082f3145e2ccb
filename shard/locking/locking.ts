import type { Engine } from "#storage";
import type { ShardStateMachine } from "../apply/state-machine.ts";
import type { LockTiming } from "./holder.ts";
import { ReadWaits } from "./read-waits.ts";
import { type SettleLog, Settler } from "./settler.ts";
import type { LockStats } from "./stats.ts";
import { WriteWaits } from "./write-waits.ts";

/** A node's unreplicated side of locks: requests that wait for them, and the release of abandoned ones. */
export class Locking {
  readonly stats: LockStats = { waits: 0, waitedMs: 0, conflicts: 0, settled: 0 };
  readonly writes: WriteWaits;
  readonly reads: ReadWaits;
  readonly settler: Settler;

  /** @param isOpen - whether the state machine is still that of its shard on this node */
  constructor(
    engine: Engine,
    timing: LockTiming,
    log: SettleLog,
    isOpen: (machine: ShardStateMachine) => boolean,
  ) {
    const isLed = (machine: ShardStateMachine): boolean => machine.leadership.isLeader && isOpen(machine);
    this.writes = new WriteWaits(timing, engine, this.stats, isLed);
    this.reads = new ReadWaits(timing, this.stats, this.writes, isOpen);
    this.settler = new Settler(timing, log, this.stats, isLed);
  }

  /** Called when a shard's transactions or its leader have changed, or it was closed. */
  changed(machine: ShardStateMachine): void {
    this.writes.changed(machine);
    this.reads.changed(machine);
    this.settler.changed(machine);
  }
}
