import type { Cancel, Clock, Random, VirtualClock } from "#runtime";
import { isDamage } from "#storage";

export interface NodeClockOptions {
  /** The drift of the node's oscillator, in parts per million. */
  readonly driftPpm: number;
  /** Until this time of the world, the oscillator is corrected, as by NTP. Default: 0. */
  readonly driftsFromMs?: number | undefined;
  /** The initial offset of the wall clock from true time, in µs. */
  readonly wallOffsetMicros: number;
  /** The maximum duration of an event loop poll, in µs. Each duration is random, so that nodes interleave. */
  readonly pollMicrosMax: number;
  /** Whether the event loop reports no idle time. */
  readonly busy: boolean;
  /** Called after a callback has thrown an error of a damaged store. */
  readonly onUncaughtDamage?: () => void;
}

/** Keeps floating-point rounding from firing a timer early by the node's own clock. */
const roundingMs = 1e-6;

interface Timer {
  readonly run: () => void;
  cancelled: boolean;
}

/**
 * The clock of one process, with its own origin, drift and wall time, derived from the world's virtual time.
 * While the process is paused, as by SIGSTOP, time passes and due callbacks are held; they run in order on
 * resume. After a kill, no callback runs.
 */
export class NodeClock implements Clock {
  readonly #world: VirtualClock;
  readonly #random: Random;
  readonly #onUncaughtDamage: (() => void) | undefined;
  readonly #rate: number;
  readonly #driftsFromMs: number;
  readonly #pollMicrosMax: number;
  readonly #busy: boolean;
  /** The world's time at process start, and this clock's arbitrary reading at that moment. */
  readonly #startMs: number;
  readonly #zeroMs: number;
  readonly #wallStartMicros: number;
  #wallJumpsMicros = 0;
  #state: "running" | "paused" | "killed" = "running";
  #held: Timer[] = [];
  #pausedAtMs = 0;
  #pausedMs = 0;
  readonly #pending = new Set<Timer>();

  constructor(world: VirtualClock, random: Random, options: NodeClockOptions) {
    this.#world = world;
    this.#random = random;
    this.#onUncaughtDamage = options.onUncaughtDamage;
    this.#rate = 1 + options.driftPpm / 1_000_000;
    this.#driftsFromMs = options.driftsFromMs ?? 0;
    this.#pollMicrosMax = options.pollMicrosMax;
    this.#busy = options.busy;
    this.#startMs = world.nowMs();
    this.#zeroMs = random.below(1_000_000);
    this.#wallStartMicros = world.wallMicros() + options.wallOffsetMicros;
  }

  nowMs(): number {
    return this.#zeroMs + this.#elapsedMs();
  }

  #elapsedMs(): number {
    const worldMs = this.#world.nowMs() - this.#startMs;
    const correctedMs = Math.min(worldMs, Math.max(0, this.#driftsFromMs - this.#startMs));
    return correctedMs + (worldMs - correctedMs) * this.#rate;
  }

  wallMicros(): number {
    const elapsedMicros = this.#elapsedMs() * 1000;
    return this.#wallStartMicros + this.#wallJumpsMicros + Math.floor(elapsedMicros);
  }

  after(delayMs: number, run: () => void): Cancel {
    // The drift may begin during the delay, and no timer may fire early.
    const rate = this.#world.nowMs() < this.#driftsFromMs ? Math.min(1, this.#rate) : this.#rate;
    return this.#schedule(delayMs > 0 ? delayMs / rate + roundingMs : 0, run);
  }

  soon(run: () => void): void {
    this.#schedule(this.#random.below(this.#pollMicrosMax + 1) / 1000, run);
  }

  idleMs(): number {
    return this.#busy ? 0 : this.nowMs();
  }

  #schedule(worldDelayMs: number, run: () => void): Cancel {
    const timer: Timer = { run, cancelled: false };
    if (this.#state === "killed") return () => {};
    this.#pending.add(timer);
    const cancel = this.#world.after(worldDelayMs, () => this.#due(timer));
    return () => {
      timer.cancelled = true;
      this.#pending.delete(timer);
      cancel();
    };
  }

  #due(timer: Timer): void {
    if (timer.cancelled || this.#state === "killed") return;
    if (this.#state === "paused") {
      this.#held.push(timer);
      return;
    }
    this.#pending.delete(timer);
    try {
      timer.run();
    } catch (error) {
      // A real process survives this uncaught error too (R104).
      if (!isDamage(error)) throw error;
      this.#onUncaughtDamage?.();
    }
  }

  /** The number of scheduled callbacks that have neither run nor been cancelled. */
  get pending(): number {
    return this.#pending.size;
  }

  get paused(): boolean {
    return this.#state === "paused";
  }

  /** The total time spent paused, by this clock. A clock that stops during suspension would miss it. */
  get pausedMs(): number {
    return this.#pausedMs + (this.paused ? this.nowMs() - this.#pausedAtMs : 0);
  }

  pause(): void {
    if (this.#state !== "running") return;
    this.#state = "paused";
    this.#pausedAtMs = this.nowMs();
  }

  /**
   * Runs the held timers. Node runs timers before it polls sockets (R15), so callers resume the network
   * afterwards.
   */
  resume(): void {
    if (this.#state !== "paused") return;
    this.#state = "running";
    this.#pausedMs += this.nowMs() - this.#pausedAtMs;
    const held = this.#held;
    this.#held = [];
    for (const timer of held) this.#world.after(0, () => this.#due(timer));
  }

  /** Drops all callbacks, because the process has exited. */
  kill(): void {
    this.#state = "killed";
    this.#held = [];
    this.#pending.clear();
  }

  jumpWall(micros: number): void {
    this.#wallJumpsMicros += micros;
  }
}
