import { placementGroup } from "#proto";
import type { Clock } from "#runtime";
import type { HostLimits, HostTiming } from "../config.ts";
import type { Group } from "../group/group.ts";
import type { Registry } from "../group/registry.ts";
import type { Wake } from "./wake-queue.ts";

interface RequestWindowParts {
  readonly registry: Registry;
  readonly clock: Clock;
  readonly limits: HostLimits;
  readonly timing: HostTiming;
}

interface Place {
  readonly sinceMs: number;
  readonly isForWrite: boolean;
  /** Whether a further request has arrived since the group woke. */
  isBusy: boolean;
}

/** The window's smallest size, and its growth per tick, as shares of `requestWindow`. */
const shareMin = 1 / 4;
const shareStep = 1 / 16;
/** A node with up to this many windows of groups sustains them all awake, so a wait would only cost rate. */
const unlimitedWindows = 4;

/**
 * Admission control for the groups that requests wake (R20). At most `requestWindow` of them are awake at a
 * time, and the others wait quiesced, in order of arrival. A group quiesces only after a prompt round trip,
 * so thousands that woke together would keep each other active with their heartbeats. The window therefore
 * halves while its groups are slow, and grows while they are prompt (AIMD).
 */
export class RequestWindow {
  readonly #parts: RequestWindowParts;
  readonly #places = new Map<Group, Place>();
  readonly #waiting = new Map<Group, Wake>();
  #share = shareMin;
  #halvedAtMs = Number.NEGATIVE_INFINITY;

  constructor(parts: RequestWindowParts) {
    this.#parts = parts;
  }

  /** Runs `wake` now, unless the group is quiesced and must wait. Placement never waits. */
  request(group: Group, wake: Wake): void {
    if (this.#isUnlimited) wake(group);
    else if (!group.quiesced || group.group === placementGroup) {
      const place = this.#places.get(group);
      if (place !== undefined) place.isBusy = true;
      wake(group);
    } else if (this.#waiting.size === 0 && this.#hasSpace) this.#admit(group, wake);
    else this.#waiting.set(group, wake);
  }

  /**
   * Whether a `leader` read may keep the group active. It holds a place far longer than a write, and can be
   * confirmed without one, so it never waits and leaves half of the window to writes.
   */
  admitsLease(group: Group): boolean {
    if (this.#isUnlimited || !group.quiesced) return true;
    const size = this.#share * this.#parts.limits.requestWindow;
    return this.#waiting.size === 0 && this.#places.size + 1 <= size / 2;
  }

  /** Frees places and admits waiting groups. Runs on every tick. */
  tick(): void {
    if (this.#places.size === 0 && this.#waiting.size === 0) return;
    const nowMs = this.#parts.clock.nowMs();
    const { leaseMs } = this.#parts.timing;
    let isSlow = false;
    for (const [group, place] of this.#places) {
      if (this.#isDone(group, place, nowMs)) this.#places.delete(group);
      else isSlow ||= !place.isBusy && group.hasWork && nowMs - place.sinceMs > leaseMs / 2;
    }
    if (this.#waiting.size === 0) return;
    if (!isSlow) this.#share = Math.min(1, this.#share + shareStep);
    else if (nowMs - this.#halvedAtMs > leaseMs) {
      this.#share = Math.max(shareMin, this.#share / 2);
      this.#halvedAtMs = nowMs;
    }
    for (const [group, wake] of this.#waiting) {
      if (!this.#hasSpace) return;
      this.#waiting.delete(group);
      if (!group.closed && group.hasWork) this.#admit(group, wake);
    }
  }

  get #isUnlimited(): boolean {
    return this.#parts.registry.size <= unlimitedWindows * this.#parts.limits.requestWindow;
  }

  get #hasSpace(): boolean {
    return this.#places.size < this.#share * this.#parts.limits.requestWindow;
  }

  #admit(group: Group, wake: Wake): void {
    this.#places.set(group, {
      sinceMs: this.#parts.clock.nowMs(),
      isForWrite: group.proposals.pending,
      isBusy: false,
    });
    wake(group);
  }

  /**
   * A group that is merely slow keeps its place, so that admission follows the actual progress. One that
   * clients keep active, or that cannot quiesce, must not hold it permanently.
   */
  #isDone(group: Group, { sinceMs, isForWrite, isBusy }: Place, nowMs: number): boolean {
    const { electionMinMs, electionMaxMs, leaseMs } = this.#parts.timing;
    const { core } = group;
    if (group.closed || group.quiesced || core.leader === 0) return true;
    // All replicas took the write promptly, so the group quiesces on this tick unless it has other work.
    if (isForWrite && core.isLevel && nowMs - core.confirmedMs <= leaseMs) return true;
    return nowMs - sinceMs > (isBusy ? electionMinMs : 2 * electionMaxMs);
  }
}
