import type { NodeId } from "#proto";

const nobody: ReadonlySet<NodeId> = new Set();

/** Whether a group sleeps (R20), and since when it has had nothing to do. */
export class Quiescence {
  #active = false;
  #without: ReadonlySet<NodeId> = nobody;
  #differs = false;
  #busyAtMs: number;
  #wroteAtMs = Number.NEGATIVE_INFINITY;

  constructor(nowMs: number) {
    this.#busyAtMs = nowMs;
  }

  get active(): boolean {
    return this.#active;
  }

  begin(without: ReadonlySet<NodeId> = nobody): void {
    this.#active = true;
    this.#without = without;
  }

  end(): void {
    this.#active = false;
    this.#without = nobody;
  }

  /** Whether a sleeping leader wakes when this node is back: its replica was not known to be level, or cannot campaign. */
  isWithout(node: NodeId): boolean {
    return this.#without.has(node);
  }

  /** There was an input that is neither a heartbeat nor part of a write. */
  busy(nowMs: number): void {
    this.#busyAtMs = nowMs;
  }

  /** Commands came, or entries were sent or acknowledged. */
  wrote(nowMs: number): void {
    this.#wroteAtMs = nowMs;
  }

  idleMs(nowMs: number): number {
    return nowMs - Math.max(this.#busyAtMs, this.#wroteAtMs);
  }

  /** For how long there has been nothing but writes. */
  onlyWritesMs(nowMs: number): number {
    return nowMs - this.#busyAtMs;
  }

  /** Asked to sleep and not where the leader believes: its next heartbeat response says so. */
  differ(): void {
    this.#differs = true;
  }

  /** @returns whether the leader is still to be told that this follower differs; from then on it has been */
  takeDiffers(): boolean {
    const differs = this.#differs;
    this.#differs = false;
    return differs;
  }
}
