import { encodeDivideVersions, type GroupId } from "#proto";
import type { Cancel } from "#runtime";
import { type MaintenanceContext, MaintenanceQueue } from "./maintenance-queue.ts";

/** The pause between two commands of a division. */
const sliceEveryMs = 5;
/** Placement repeats an order sooner than this, so an older split may have been cancelled. */
const waitMsMax = 3_000;

/** Receives false if the wait has timed out, or a later one has replaced it. */
type Resume = (isInTime: boolean) => void;

/** Completes the divisions of version logs in the shards that this node leads (R142). */
export class LogDivider {
  readonly #context: MaintenanceContext;
  readonly #queue: MaintenanceQueue;
  readonly #waits = new Map<GroupId, { readonly resume: Resume; readonly cancel: Cancel }>();

  constructor(context: MaintenanceContext) {
    this.#context = context;
    this.#queue = new MaintenanceQueue(context, {
      inFlightMax: 2,
      pauseMs: sliceEveryMs,
      commandFor: ({ versions }) => (versions.log.isDividing ? encodeDivideVersions([]) : undefined),
      onIdle: (group) => this.#endWait(group, true),
    });
  }

  /** Call after a shard's leader or its `VersionTable` has changed. It proposes nothing in this turn. */
  check(group: GroupId): void {
    if (this.#isDividing(group)) this.#queue.add(group, sliceEveryMs);
  }

  /**
   * Calls `resume` as soon as the shard's division has ended. A split must not wait for placement's next
   * order, because in a short window the sweep may remove the new sections before that.
   */
  afterDivision(group: GroupId, resume: Resume): void {
    this.#endWait(group, false);
    if (!this.#isDividing(group)) return resume(true);
    const cancel = this.#context.clock.after(waitMsMax, () => this.#endWait(group, false));
    this.#waits.set(group, { resume, cancel });
  }

  close(): void {
    this.#queue.close();
    for (const { cancel } of this.#waits.values()) cancel();
    this.#waits.clear();
  }

  #isDividing(group: GroupId): boolean {
    const machine = this.#context.shards.find(group)?.machine;
    return machine?.leadership.isLeader === true && machine.versions.log.isDividing;
  }

  #endWait(group: GroupId, isInTime: boolean): void {
    const wait = this.#waits.get(group);
    this.#waits.delete(group);
    wait?.cancel();
    wait?.resume(isInTime);
  }
}
