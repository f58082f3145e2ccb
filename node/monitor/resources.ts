import type { ProcessResources } from "#proto";
import { type Cancel, type Clock, IdleSampler, untilNextMultiple } from "#runtime";

/** The period of the timer whose lateness is the delay of the event loop. A shorter stall can go unseen. */
const probeMs = 50;
/** The probe of an event loop that is at least this idle shares the wake-ups of a resting node instead. */
const quiet = { idleShare: 0.75, probeMs: 250 };

export interface Usage
  extends Pick<ProcessResources, "residentBytes" | "heapBytes" | "diskUsedBytes" | "diskFreeBytes"> {
  /** Since the start of the process. */
  readonly cpuMs: number;
}

/** Measures what a process uses, from one `take` to the next. */
export class ResourceMeter {
  readonly #clock: Clock;
  readonly #usage: () => Usage;
  readonly #idle: IdleSampler;
  /** Its periods are those of the probe. */
  readonly #probedIdle: IdleSampler;
  #cpuMs: number;
  #delays = { count: 0, sumMs: 0, maxMs: 0 };
  #cancel: Cancel = () => {};

  constructor(clock: Clock, usage: () => Usage) {
    this.#clock = clock;
    this.#usage = usage;
    this.#idle = new IdleSampler(clock);
    this.#probedIdle = new IdleSampler(clock);
    this.#cpuMs = usage().cpuMs;
    this.#probe();
  }

  stop(): void {
    this.#cancel();
  }

  take(): ProcessResources {
    const { cpuMs, ...sizes } = this.#usage();
    const { count, sumMs, maxMs } = this.#delays;
    const nowMs = this.#clock.nowMs();
    const cpu = (cpuMs - this.#cpuMs) / Math.max(1, nowMs - this.#idle.startMs);
    this.#cpuMs = cpuMs;
    this.#delays = { count: 0, sumMs: 0, maxMs: 0 };
    return {
      cpu,
      loopBusy: 1 - this.#idle.take(nowMs),
      loopDelayMeanMs: sumMs / Math.max(1, count),
      loopDelayMaxMs: maxMs,
      ...sizes,
    };
  }

  #probe(): void {
    const clock = this.#clock;
    const nowMs = clock.nowMs();
    const isQuiet = this.#probedIdle.take(nowMs) >= quiet.idleShare;
    const delayMs = isQuiet ? untilNextMultiple(clock, quiet.probeMs) : probeMs;
    this.#cancel = clock.after(delayMs, () => {
      const lateMs = Math.max(0, clock.nowMs() - nowMs - delayMs);
      const delays = this.#delays;
      delays.count += 1;
      delays.sumMs += lateMs;
      delays.maxMs = Math.max(delays.maxMs, lateMs);
      this.#probe();
    });
  }
}
