import type { Clock } from "#runtime";
import type { HostLimits, HostTiming } from "../config.ts";
import type { Group } from "../group/group.ts";
import type { Registry } from "../group/registry.ts";
import { AdmissionWindow, type Start } from "./admission-window.ts";

interface RequestWindowParts {
  readonly registry: Registry;
  readonly clock: Clock;
  readonly limits: HostLimits;
  readonly timing: HostTiming;
}

/** The window's smallest size, and its growth per tick, as shares of `requestWindow`. */
const shareMin = 1 / 4;
const shareStep = 1 / 16;
/** A node with up to this many windows of groups sustains them all awake, so a wait would only cost rate. */
const unlimitedWindows = 4;

/**
 * Admission control for the groups that requests wake (R20). At most `requestWindow` of them work at a time.
 * An active group costs ticks and heartbeats, so on a saturated thread more of them only lower the rate. The
 * window therefore halves while ticks are late, and otherwise grows while groups wait (AIMD). A slow disk or
 * network does not shrink it.
 */
export class RequestWindow {
  readonly #parts: RequestWindowParts;
  readonly #window: AdmissionWindow;
  #share = shareMin;
  #halvedAtMs = Number.NEGATIVE_INFINITY;

  constructor(parts: RequestWindowParts) {
    this.#parts = parts;
    this.#window = new AdmissionWindow(parts.clock, {
      size: () => this.#size,
      isDone: (group, sinceMs, nowMs) => this.#isDone(group, sinceMs, nowMs),
    });
  }

  /** Whether the node has so few groups that requests never wait. */
  get isUnlimited(): boolean {
    return this.#parts.registry.size <= unlimitedWindows * this.#parts.limits.requestWindow;
  }

  get anyWaiting(): boolean {
    return this.#window.anyWaiting;
  }

  /** Runs `wake` now, unless the group is quiesced and must wait. */
  request(group: Group, wake: Start): void {
    if (this.isUnlimited) wake(group);
    else this.#window.enter(group, wake);
  }

  /**
   * Whether a `leader` read may keep the group active. It holds a place far longer than a write, and can be
   * confirmed without one, so it never waits and leaves half of the window to writes.
   */
  admitsLease(group: Group): boolean {
    if (this.isUnlimited || !group.quiesced) return true;
    return !this.anyWaiting && this.#window.admitted.size + 1 <= this.#size / 2;
  }

  /** Called after a turn has processed the group. */
  settle(group: Group): void {
    this.#window.settle(group);
  }

  tick(lateMs: number): void {
    const { clock, timing } = this.#parts;
    const nowMs = clock.nowMs();
    const isLate = lateMs > timing.tickMs;
    this.#window.sweep(nowMs);
    if (!this.anyWaiting) return;
    if (!isLate) this.#share = Math.min(1, this.#share + shareStep);
    else if (nowMs - this.#halvedAtMs > timing.leaseMs) {
      this.#share = Math.max(shareMin, this.#share / 2);
      this.#halvedAtMs = nowMs;
    }
    this.#window.admitWaiting();
  }

  get #size(): number {
    return this.#share * this.#parts.limits.requestWindow;
  }

  /**
   * A write holds its place until all replicas have it, so that admission follows the slowest node. A group
   * that clients keep active, or that cannot quiesce, must not hold it permanently.
   */
  #isDone(group: Group, sinceMs: number, nowMs: number): boolean {
    const { electionMinMs, electionMaxMs } = this.#parts.timing;
    const { core } = group;
    if (group.closed || group.quiesced || core.leader === 0) return true;
    if (group.quiescence.wroteSince(sinceMs) && !group.proposals.pending && core.isLevel) return true;
    const heldMs = nowMs - sinceMs;
    return heldMs > electionMinMs && (core.confirmedMs >= sinceMs || heldMs > 2 * electionMaxMs);
  }
}
