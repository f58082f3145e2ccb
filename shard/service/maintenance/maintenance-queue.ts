import type { GroupId } from "#proto";
import { type Clock, EarliestTimer } from "#runtime";
import type { ShardStateMachine } from "../../apply/state-machine.ts";
import type { LocalShards } from "../replicas/local-shards.ts";

/** What all maintenance of a node shares. */
export interface MaintenanceContext {
  readonly shards: Pick<LocalShards, "find" | "led">;
  readonly clock: Clock;
  /** `done` receives false if the command may not have been applied. */
  readonly propose: (group: GroupId, command: Uint8Array, done: (isApplied: boolean) => void) => void;
}

/** One kind of maintenance. */
export interface MaintenanceTask {
  /** Limits the commands in flight, so that ten thousand shards neither wake nor sweep in one turn (R13). */
  readonly inFlightMax: number;
  /** The pause after a command, before the next ones are proposed. */
  readonly pauseMs: number;
  /** @returns undefined if the shard needs no command now */
  commandFor(machine: ShardStateMachine): Uint8Array | undefined;
  /** A shard that this node leads has left the queue, because it needs no command. */
  onIdle?(group: GroupId): void;
}

/** The delay after a command was not applied, and between two visits of a frozen shard. */
const retryMs = 250;

/**
 * Proposes the commands of one task in the shards that this node leads, in round-robin order and one at a
 * time in each. A shard stays queued until it needs no command or has another leader. An empty queue has no
 * timer.
 */
export class MaintenanceQueue {
  readonly #context: MaintenanceContext;
  readonly #task: MaintenanceTask;
  /** A shard is in at most one of these three sets. */
  readonly #queued = new Set<GroupId>();
  readonly #inFlight = new Set<GroupId>();
  readonly #toRetry = new Set<GroupId>();
  readonly #timer: EarliestTimer;
  readonly #retryTimer: EarliestTimer;

  constructor(context: MaintenanceContext, task: MaintenanceTask) {
    this.#context = context;
    this.#task = task;
    this.#timer = new EarliestTimer(context.clock, () => this.#work());
    this.#retryTimer = new EarliestTimer(context.clock, () => this.#retry());
  }

  /** It proposes nothing in this turn. */
  add(group: GroupId, delayMs = 0): void {
    if (this.#inFlight.has(group)) return;
    this.#toRetry.delete(group);
    this.#queued.add(group);
    this.#timer.schedule(delayMs);
  }

  /** Proposes the command of a queued shard at once, even above the limit. */
  expedite(group: GroupId): void {
    if (this.#queued.size > 0 && this.#queued.has(group)) this.#visit(group);
  }

  close(): void {
    this.#timer.close();
    this.#retryTimer.close();
  }

  #work(): void {
    for (const group of this.#queued) {
      if (this.#inFlight.size >= this.#task.inFlightMax) break;
      this.#visit(group);
    }
  }

  #visit(group: GroupId): void {
    this.#queued.delete(group);
    const machine = this.#context.shards.find(group)?.machine;
    if (machine?.leadership.isLeader !== true) return;
    // The merge either ends the shard or is rolled back.
    if (machine.frozen !== undefined) return this.#retryLater(group);
    const command = this.#task.commandFor(machine);
    if (command === undefined) return this.#task.onIdle?.(group);
    this.#inFlight.add(group);
    this.#context.propose(group, command, (isApplied) => {
      this.#inFlight.delete(group);
      if (isApplied) this.#queued.add(group);
      else this.#retryLater(group);
      if (this.#queued.size > 0) this.#timer.schedule(this.#task.pauseMs);
    });
  }

  #retryLater(group: GroupId): void {
    this.#toRetry.add(group);
    this.#retryTimer.schedule(retryMs);
  }

  #retry(): void {
    for (const group of this.#toRetry) this.add(group);
  }
}
