import type { NodeId } from "#proto";
import type { Clock } from "#runtime";
import type { Group } from "./group.ts";

/** Which groups the next turn has to look at, and which ones are awake: they get ticks, the others none (R20). */
export class Agenda {
  readonly #clock: Clock;
  readonly #awake: Set<Group> = new Set();
  #due: Group[] = [];
  /** Makes a turn come. */
  readonly schedule: () => void;
  /** Likewise, for who has only writes to carry on: they may wait a little for others. */
  readonly scheduleWrites: () => void;

  constructor(clock: Clock, schedule: () => void, scheduleWrites: () => void) {
    this.#clock = clock;
    this.schedule = schedule;
    this.scheduleWrites = scheduleWrites;
  }

  get awake(): ReadonlySet<Group> {
    return this.#awake;
  }

  /** A replica was opened: it begins awake. */
  open(group: Group): void {
    this.#awake.add(group);
  }

  /** A replica was closed. */
  close(group: Group): void {
    this.#awake.delete(group);
  }

  /** The next turn proposes what waits for the group, and takes its Ready. */
  mark(group: Group): void {
    if (group.beDue()) this.#due.push(group);
  }

  get anyDue(): boolean {
    return this.#due.length > 0;
  }

  /** Takes the list; each group on it is to be told with `beTaken`. */
  takeDue(): readonly Group[] {
    const due = this.#due;
    this.#due = [];
    return due;
  }

  /** Something is to be done for a group, now: a turn comes, and it does not quiesce soon. */
  work(group: Group): void {
    group.quiescence.busy(this.#clock.nowMs());
    this.wake(group);
    this.mark(group);
    this.schedule();
  }

  /** Commands wait for the group. */
  write(group: Group): void {
    const nowMs = this.#clock.nowMs();
    group.quiescence.wrote(nowMs);
    if (group.quiesced) this.#resume(group, nowMs, true);
    this.mark(group);
    this.scheduleWrites();
  }

  /** Ticks the group again; its core's timers begin anew (R20). */
  wake(group: Group): void {
    if (!group.quiesced) return;
    const nowMs = this.#clock.nowMs();
    group.quiescence.busy(nowMs);
    this.#resume(group, nowMs, false);
    this.mark(group);
  }

  #resume(group: Group, nowMs: number, toPropose: boolean): void {
    group.quiescence.end();
    this.#awake.add(group);
    group.core.step({ kind: "wake", nowMs, toPropose });
  }

  /** @param without - on a leader: nodes whose return wakes the group */
  quiesce(group: Group, without?: ReadonlySet<NodeId>): void {
    group.quiescence.begin(without);
    // A follower has yet to apply what it learned with the request to sleep.
    group.log.release(group.applied);
    this.#awake.delete(group);
  }

  /** The host ends. */
  clear(): void {
    this.#awake.clear();
  }
}
