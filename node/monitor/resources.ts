import type { ProcessResources } from "#proto";
import { afterAbout, type Cancel, type Clock } from "#runtime";

/** The period of the timer whose lateness is the delay of the event loop. A shorter stall can go unseen. */
const probeMs = 50;

export interface Usage
  extends Pick<ProcessResources, "residentBytes" | "heapBytes" | "diskUsedBytes" | "diskFreeBytes"> {
  /** Since the start of the process. */
  readonly cpuMs: number;
}

/** Measures what a process uses, from one `take` to the next. */
export class ResourceMeter {
  readonly #clock: Clock;
  readonly #usage: () => Usage;
  #last: { readonly atMs: number; readonly cpuMs: number; readonly idleMs: number };
  #delays = { count: 0, sumMs: 0, maxMs: 0 };
  #cancel: Cancel = () => {};

  constructor(clock: Clock, usage: () => Usage) {
    this.#clock = clock;
    this.#usage = usage;
    this.#last = { atMs: clock.nowMs(), cpuMs: usage().cpuMs, idleMs: clock.idleMs() };
    this.#probe();
  }

  stop(): void {
    this.#cancel();
  }

  take(): ProcessResources {
    const { cpuMs, ...sizes } = this.#usage();
    const [before, { count, sumMs, maxMs }] = [this.#last, this.#delays];
    this.#last = { atMs: this.#clock.nowMs(), cpuMs, idleMs: this.#clock.idleMs() };
    this.#delays = { count: 0, sumMs: 0, maxMs: 0 };
    const ms = Math.max(1, this.#last.atMs - before.atMs);
    return {
      cpu: (cpuMs - before.cpuMs) / ms,
      loopBusy: Math.max(0, 1 - (this.#last.idleMs - before.idleMs) / ms),
      loopDelayMeanMs: sumMs / Math.max(1, count),
      loopDelayMaxMs: maxMs,
      ...sizes,
    };
  }

  #probe(): void {
    this.#cancel = afterAbout(this.#clock, probeMs, (dueMs) => {
      const lateMs = Math.max(0, this.#clock.nowMs() - dueMs);
      const delays = this.#delays;
      delays.count += 1;
      delays.sumMs += lateMs;
      delays.maxMs = Math.max(delays.maxMs, lateMs);
      this.#probe();
    });
  }
}
