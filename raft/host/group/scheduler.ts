import type { GroupId, NodeId } from "#proto";
import type { Clock } from "#runtime";
import type { Group } from "./group.ts";

/** Tracks the groups that the next turn must process, and the active ones, which alone are ticked (R20). */
export class Scheduler {
  readonly #clock: Clock;
  readonly #active: Set<Group> = new Set();
  /**
   * The groups that were read while quiesced, or stopped being active, since the last call of
   * `takeRecentlyActive`.
   */
  #deactivated: Set<GroupId> = new Set();
  #due: Group[] = [];
  #confirming: Set<Group> = new Set();
  /** Schedules a turn. */
  readonly schedule: () => void;
  readonly #scheduleConfirmations: () => void;

  constructor(clock: Clock, schedule: () => void, scheduleConfirmations: () => void) {
    this.#clock = clock;
    this.schedule = schedule;
    this.#scheduleConfirmations = scheduleConfirmations;
  }

  get active(): ReadonlySet<Group> {
    return this.#active;
  }

  /** Registers a newly opened replica, which starts active. */
  open(group: Group): void {
    this.#active.add(group);
  }

  close(group: Group): void {
    this.#active.delete(group);
    this.#deactivated.add(group.group);
  }

  /** The groups that were active, read or closed at any time since the previous call. */
  takeRecentlyActive(): ReadonlySet<GroupId> {
    const groups = this.#deactivated;
    this.#deactivated = new Set();
    for (const { group } of this.#active) groups.add(group);
    return groups;
  }

  /** Queues the group for the next turn, which proposes its pending commands and takes its Ready. */
  enqueue(group: Group): void {
    if (group.setDue()) this.#due.push(group);
  }

  get anyDue(): boolean {
    return this.#due.length > 0;
  }

  /** Empties the queue. The caller must call `clearDue` on each returned group. */
  takeDue(): readonly Group[] {
    const due = this.#due;
    this.#due = [];
    return due;
  }

  /** Wakes and queues the group, resets its idle timer and schedules a turn. */
  enqueueWork(group: Group): void {
    group.quiescence.noteActivity(this.#clock.nowMs());
    this.wake(group);
    this.enqueue(group);
    this.schedule();
  }

  /** Queues a group that has a new read. A quiesced group stays quiesced. */
  enqueueRead(group: Group): void {
    if (group.quiesced) this.#deactivated.add(group.group);
    this.enqueueConfirmation(group);
  }

  /** Queues a group whose reads, or those of another replica, can take their next step without a turn. */
  enqueueConfirmation(group: Group): void {
    this.#confirming.add(group);
    this.#scheduleConfirmations();
  }

  get anyConfirming(): boolean {
    return this.#confirming.size > 0;
  }

  takeConfirming(): ReadonlySet<Group> {
    const confirming = this.#confirming;
    this.#confirming = new Set();
    return confirming;
  }

  /** Like `enqueueWork`, for a group that has new commands. */
  enqueueWrite(group: Group): void {
    const nowMs = this.#clock.nowMs();
    group.quiescence.noteWrite(nowMs);
    if (group.quiesced) this.#resume(group, nowMs, true);
    this.enqueue(group);
    this.schedule();
  }

  /** Unquiesces the group and resets its core's timers (R20). */
  wake(group: Group): void {
    if (!group.quiesced) return;
    const nowMs = this.#clock.nowMs();
    group.quiescence.noteActivity(nowMs);
    this.#resume(group, nowMs, false);
    this.enqueue(group);
  }

  /** Like `wake`, but the group may quiesce again once its followers catch up, as after a write (ADR 15). */
  wakeBriefly(group: Group): void {
    if (!group.quiesced) return;
    const nowMs = this.#clock.nowMs();
    group.quiescence.noteWrite(nowMs);
    this.#resume(group, nowMs, false);
    this.enqueue(group);
  }

  /** Wakes a follower that has received an append. */
  wakeToAppend(group: Group): void {
    this.#resume(group, this.#clock.nowMs(), true);
  }

  #resume(group: Group, nowMs: number, toWrite: boolean): void {
    group.quiescence.end(nowMs, toWrite);
    this.#active.add(group);
    group.core.step({ kind: "wake", nowMs, toPropose: toWrite });
  }

  /** @param wakeOn - on a leader, the nodes whose return wakes the group */
  quiesce(group: Group, wakeOn?: ReadonlySet<NodeId>): void {
    group.quiescence.begin(this.#clock.nowMs(), wakeOn);
    // Keep unapplied entries cached: a follower may have learned of their commit from the quiesce request.
    group.log.release(group.applied);
    this.#active.delete(group);
    this.#deactivated.add(group.group);
  }

  clear(): void {
    this.#active.clear();
  }
}
