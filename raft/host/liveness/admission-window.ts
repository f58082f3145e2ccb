import { placementGroup } from "#proto";
import type { Clock } from "#runtime";
import type { Group } from "../group/group.ts";

/** Starts a group's work, unless the reason has gone by the time that the group is admitted. */
export type Start = (group: Group) => void;

interface AdmissionPolicy {
  /** The current number of places. */
  readonly size: () => number;
  /** Whether a group that was admitted at `sinceMs` gives up its place. */
  readonly isDone: (group: Group, sinceMs: number, nowMs: number) => boolean;
}

/**
 * Limits how many quiesced groups work at a time (R20). The others wait quiesced, in order of arrival. A
 * window only delays work, so safety does not depend on it. Each kind of work has its own, so that none
 * starves another (ADR 27).
 */
export class AdmissionWindow {
  readonly #clock: Clock;
  readonly #policy: AdmissionPolicy;
  /** The time of each admission. */
  readonly #places = new Map<Group, number>();
  readonly #waiting = new Map<Group, Set<Start>>();

  constructor(clock: Clock, policy: AdmissionPolicy) {
    this.#clock = clock;
    this.#policy = policy;
  }

  get admitted(): ReadonlyMap<Group, number> {
    return this.#places;
  }

  get hasSpace(): boolean {
    return this.#places.size < this.#policy.size();
  }

  get anyWaiting(): boolean {
    return this.#waiting.size > 0;
  }

  /** Runs `start` now or when a place is free. Active groups and placement never wait. */
  enter(group: Group, start: Start): void {
    const isExempt = !group.quiesced || group.group === placementGroup || this.#places.has(group);
    if (isExempt || (this.hasSpace && !this.anyWaiting)) this.admit(group, start);
    else this.#waiting.set(group, (this.#waiting.get(group) ?? new Set()).add(start));
  }

  /** Runs `start` even if the window is full. A group that was active already takes no place. */
  admit(group: Group, start: Start): void {
    const wasQuiesced = group.quiesced;
    start(group);
    if (!wasQuiesced) return;
    const nowMs = this.#clock.nowMs();
    if (!this.#policy.isDone(group, nowMs, nowMs)) this.#places.set(group, nowMs);
  }

  /** Passes on the place of a group that is done. Waiting for a tick would cap the rate of admissions. */
  settle(group: Group): void {
    const sinceMs = this.#places.get(group);
    if (sinceMs === undefined || !this.#policy.isDone(group, sinceMs, this.#clock.nowMs())) return;
    this.#places.delete(group);
    if (this.anyWaiting) this.admitWaiting();
  }

  /** Frees the places of all groups that are done. */
  sweep(nowMs: number): void {
    for (const [group, sinceMs] of this.#places)
      if (this.#policy.isDone(group, sinceMs, nowMs)) this.#places.delete(group);
  }

  admitWaiting(): void {
    for (const [group, starts] of this.#waiting) {
      if (!this.hasSpace) return;
      this.#waiting.delete(group);
      if (!group.closed) for (const start of starts) this.admit(group, start);
    }
  }
}
