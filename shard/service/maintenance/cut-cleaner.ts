import { encodeCutCommand, type GroupId } from "#proto";
import { EarliestTimer } from "#runtime";
import type { ShardStateMachine } from "../../apply/state-machine.ts";
import { type CutOrigin, placesOf } from "../cuts/cut-places.ts";
import { type MaintenanceContext, MaintenanceQueue } from "./maintenance-queue.ts";

/** The polling period. It bounds how long a snapshot outlives its TTL. */
const pollEveryMs = 250;

/**
 * Proposes the entries that close expired and inherited cuts and delete undo rows, in the shards that this
 * node leads. It has no timer while every local shard is clean.
 */
export class CutCleaner {
  readonly #context: MaintenanceContext;
  readonly #origin: CutOrigin | undefined;
  /** The local shards that have cuts or undo rows. A follower may become the leader. */
  readonly #watched = new Set<GroupId>();
  readonly #queue: MaintenanceQueue;
  readonly #timer: EarliestTimer;

  constructor(context: MaintenanceContext, origin: CutOrigin | undefined) {
    this.#context = context;
    this.#origin = origin;
    this.#queue = new MaintenanceQueue(context, {
      inFlightMax: 8,
      pauseMs: 10,
      commandFor: (machine) => this.#closeCommand(machine),
    });
    this.#timer = new EarliestTimer(context.clock, () => this.#poll());
  }

  /** The highest number of open cuts in any local shard. */
  get openMost(): number {
    let most = 0;
    for (const group of this.#watched)
      most = Math.max(most, this.#context.shards.find(group)?.machine.cuts.count ?? 0);
    return most;
  }

  watch(group: GroupId): void {
    this.#watched.add(group);
    this.#timer.schedule(pollEveryMs);
  }

  close(): void {
    this.#timer.close();
    this.#queue.close();
  }

  #poll(): void {
    for (const group of this.#watched) {
      const machine = this.#context.shards.find(group)?.machine;
      if (machine === undefined || machine.cuts.isClean) this.#watched.delete(group);
      else if (machine.leadership.isLeader) this.#queue.add(group);
    }
    if (this.#watched.size > 0) this.#timer.schedule(pollEveryMs);
  }

  /** Besides the named cuts, the command closes the expired ones and deletes a slice of the undo rows. */
  #closeCommand(machine: ShardStateMachine): Uint8Array | undefined {
    const { inherited } = placesOf(machine, this.#origin);
    const nowMs = Math.floor(this.#context.clock.wallMicros() / 1000);
    const isDue = inherited.length > 0 || machine.cuts.isCleanupDue(nowMs);
    return isDue ? encodeCutCommand({ kind: "close", names: inherited }) : undefined;
  }
}
