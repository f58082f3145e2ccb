import type { NodeId } from "#proto";

const noNodes: ReadonlySet<NodeId> = new Set();

/** Whether a group is quiesced (R20), and how long it has been idle. */
export class Quiescence {
  #quiesced = false;
  #wakeOn: ReadonlySet<NodeId> = noNodes;
  #declined = false;
  #wokeToWrite = false;
  #sinceMs = Number.NEGATIVE_INFINITY;
  #busyAtMs: number;
  #wroteAtMs = Number.NEGATIVE_INFINITY;

  constructor(nowMs: number) {
    this.#busyAtMs = nowMs;
  }

  get quiesced(): boolean {
    return this.#quiesced;
  }

  /** When the group last quiesced or woke. */
  get sinceMs(): number {
    return this.#sinceMs;
  }

  /** Whether a write woke the group, and it has had no other activity since. */
  get isOnlyWriting(): boolean {
    return this.#wokeToWrite && this.#busyAtMs < this.#sinceMs;
  }

  begin(nowMs: number, wakeOn: ReadonlySet<NodeId> = noNodes): void {
    this.#sinceMs = nowMs;
    this.#quiesced = true;
    this.#wokeToWrite = false;
    this.#wakeOn = wakeOn;
  }

  end(nowMs: number, toWrite: boolean): void {
    this.#wokeToWrite = toWrite;
    this.#sinceMs = nowMs;
    this.#quiesced = false;
    this.#wakeOn = noNodes;
  }

  /** Whether a quiesced leader must wake when `node` returns: its replica may lag, or cannot campaign. */
  wakesOn(node: NodeId): boolean {
    return this.#wakeOn.has(node);
  }

  /** Records an input that is neither a heartbeat nor part of a write or a ReadIndex exchange. */
  noteActivity(nowMs: number): void {
    this.#busyAtMs = nowMs;
  }

  /** Records write activity: commands arrived, or entries were sent or acknowledged. */
  noteWrite(nowMs: number): void {
    this.#wroteAtMs = nowMs;
  }

  wroteSince(atMs: number): boolean {
    return this.#wroteAtMs >= atMs;
  }

  idleMs(nowMs: number): number {
    return nowMs - Math.max(this.#busyAtMs, this.#wroteAtMs);
  }

  /** Time since the last activity other than writes and ReadIndex exchanges. */
  onlyWritesMs(nowMs: number): number {
    return nowMs - this.#busyAtMs;
  }

  /** Records that this follower declined a quiesce request. Its next heartbeat response tells the leader. */
  decline(): void {
    this.#declined = true;
  }

  /** Returns and clears the flag that `decline` sets. */
  takeDeclined(): boolean {
    const declined = this.#declined;
    this.#declined = false;
    return declined;
  }
}
