import type { NodeId } from "#proto";

const nobody: ReadonlySet<NodeId> = new Set();

/** Whether a group is quiesced (R20), and how long it has been idle. */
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

  /** Whether a quiesced leader must wake when `node` returns: its replica may be lagging, or cannot campaign. */
  isWithout(node: NodeId): boolean {
    return this.#without.has(node);
  }

  /** Records an input that is neither a heartbeat nor part of a write. */
  busy(nowMs: number): void {
    this.#busyAtMs = nowMs;
  }

  /** Records write activity: commands arrived, or entries were sent or acknowledged. */
  wrote(nowMs: number): void {
    this.#wroteAtMs = nowMs;
  }

  idleMs(nowMs: number): number {
    return nowMs - Math.max(this.#busyAtMs, this.#wroteAtMs);
  }

  /** Time since the last activity other than writes. */
  onlyWritesMs(nowMs: number): number {
    return nowMs - this.#busyAtMs;
  }

  /** Records that this follower declined a quiesce request. Its next heartbeat response tells the leader. */
  differ(): void {
    this.#differs = true;
  }

  /** Returns and clears the flag that `decline` sets. */
  takeDiffers(): boolean {
    const differs = this.#differs;
    this.#differs = false;
    return differs;
  }
}
