import { type Cancel, type Clock, untilNextMultiple } from "#runtime";
import type { Model } from "../model/model.ts";
import type { PlacementState } from "../state/state.ts";

/** How often the leader checks whether a scheduling pass is needed. */
const tickMs = 250;
/** The maximum interval between passes. It grows with the shard count, so an idle leader's load does not. */
const idlePassMs = 2_000;
const idlePassMsPerShard = 3;
/** Changes within this time share one pass. It grows with the number of shards, as a pass's cost does. */
const coalesceMs = 10;
const coalesceMsPerShard = 0.25;
const coalesceMsMax = 750;
/** A large cluster is one at that limit. There, a change of rates alone waits this long for a pass. */
const trafficPassMsPerShard = 0.5;
/** Its passes also pause for this multiple of their duration, which leaves a busy thread to the requests. */
const pauseFactor = 12;
const pauseMsMax = 4_000;
/**
 * Each step of an operation takes several passes, and a frozen shard blocks its requests meanwhile. Short
 * passes, which start no new work, therefore run between the full ones.
 */
const shortPassMs = 100;
const shortPauseFactor = 16;

export interface PassTimerOptions {
  readonly clock: Clock;
  readonly state: () => PlacementState;
  /** The current nodes. Their liveness changes by the passage of time alone. */
  readonly nodes: () => Model["nodes"];
  readonly pass: () => void;
}

/** Decides when the leader runs a scheduling pass. */
export class PassTimer {
  readonly #options: PassTimerOptions;
  #passAtMs = Number.NEGATIVE_INFINITY;
  #fullPassAtMs = Number.NEGATIVE_INFINITY;
  #fullCostMs = 0;
  #shortCostMs = 0;
  #isDirty = true;
  #hasNewTraffic = false;
  #nodesFingerprint = "";
  #cancelTick: Cancel | undefined;
  #cancelPass: Cancel | undefined;

  constructor(options: PassTimerOptions) {
    this.#options = options;
  }

  start(): void {
    this.#tick();
    this.changed();
  }

  stop(): void {
    this.#cancelTick?.();
    this.#cancelTick = undefined;
    this.#cancelPass?.();
  }

  /** Schedules a pass. Changes in quick succession share one. */
  changed(): void {
    this.#isDirty = true;
    if (this.#cancelPass === undefined) this.passAfter(this.#coalesceMs);
  }

  /** Like `changed`, for a change of rates and lags alone. */
  trafficChanged(): void {
    if (this.isLarge) this.#hasNewTraffic = true;
    else this.changed();
  }

  /** Requests a pass at a later tick. */
  markDirty(): void {
    this.#isDirty = true;
  }

  /** Replaces the scheduled pass. It has no effect before `start` or after `stop`. */
  passAfter(delayMs: number): void {
    if (this.#cancelTick === undefined) return;
    this.#cancelPass?.();
    this.#cancelPass = this.#options.clock.after(delayMs, () => this.#pass());
  }

  /** Call with the model of each pass. */
  observed({ nodes }: Model): void {
    this.#nodesFingerprint = fingerprintOf(nodes);
  }

  /** Whether the current pass should also plan new work. */
  get isFullPassDue(): boolean {
    const fullMs = this.#fullPassMs;
    return fullMs <= shortPassMs || !this.#hasRunning() || this.#passAtMs - this.#fullPassAtMs >= fullMs;
  }

  /** Call after a pass has completed its plan. @param costMs - its time, excluding its pauses */
  planned(isFull: boolean, costMs: number): void {
    if (isFull) {
      this.#fullPassAtMs = this.#passAtMs;
      this.#fullCostMs = costMs;
      // An outlier must not end the short passes, which alone measure their cost.
      this.#shortCostMs /= 2;
    } else {
      this.#shortCostMs = costMs;
      this.markDirty();
    }
  }

  #tick(): void {
    this.#cancelTick = this.#options.clock.after(untilNextMultiple(this.#options.clock, tickMs), () => {
      this.#tick();
      if (this.#isDue()) this.#pass();
    });
  }

  #isDue(): boolean {
    const { clock, state, nodes } = this.#options;
    const idleMs = clock.nowMs() - this.#passAtMs;
    if (idleMs < this.#coalesceMs) return false;
    const msPerShard = this.#hasNewTraffic ? trafficPassMsPerShard : idlePassMsPerShard;
    return (
      this.#isDirty ||
      idleMs >= Math.max(idlePassMs, msPerShard * state().shards.size) ||
      this.#hasRunning() ||
      fingerprintOf(nodes()) !== this.#nodesFingerprint
    );
  }

  #pass(): void {
    this.#cancelPass?.();
    this.#cancelPass = undefined;
    this.#passAtMs = this.#options.clock.nowMs();
    this.#isDirty = false;
    this.#hasNewTraffic = false;
    this.#options.pass();
  }

  #hasRunning(): boolean {
    for (const row of this.#options.state().operations.values()) if (row.state === "running") return true;
    return false;
  }

  get #coalesceMs(): number {
    const fullMs = this.#fullPassMs;
    if (fullMs <= shortPassMs || !this.#hasRunning()) return fullMs;
    return Math.min(fullMs, Math.max(shortPassMs, shortPauseFactor * this.#shortCostMs));
  }

  get #fullPassMs(): number {
    if (!this.isLarge) return Math.max(coalesceMs, coalesceMsPerShard * this.#options.state().shards.size);
    return Math.min(Math.max(coalesceMsMax, pauseFactor * this.#fullCostMs), pauseMsMax);
  }

  get isLarge(): boolean {
    return coalesceMsPerShard * this.#options.state().shards.size >= coalesceMsMax;
  }
}

/** Summarises the states of all nodes in a string, to detect changes. */
function fingerprintOf(nodes: Model["nodes"]): string {
  return [...nodes]
    .map(([id, { liveness, settled, clockBad }]) => `${id} ${liveness} ${settled} ${clockBad}`)
    .join();
}
