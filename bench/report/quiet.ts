/** The wait for an idle machine. @module */

export interface Machine {
  /** The load average over one minute. */
  load(): number;
  pause(ms: number): Promise<unknown>;
  log(line: string): void;
}

const lookEveryMs = 5_000;
/** The load average falls by a factor of e per minute, so this suffices after any load that has ended. */
const waitMsMax = 600_000;

/** @throws Error if the load average is still above `loadMax` after ten minutes */
export async function untilQuiet(loadMax: number, { load, pause, log }: Machine): Promise<void> {
  for (let waitedMs = 0; load() > loadMax; waitedMs += lookEveryMs) {
    const state = `the load average is ${load().toFixed(1)}, above ${loadMax}`;
    if (waitedMs >= waitMsMax) throw new Error(`${state}: stop other work, or raise --load-max`);
    if (waitedMs % 30_000 === 0) log(`waiting: ${state}`);
    await pause(lookEveryMs);
  }
}
