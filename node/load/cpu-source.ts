/** What a process has used of the CPU since its start, and what it may use now. */
export interface CpuCounters {
  /** The CPU time of all its threads. */
  readonly usedMs: number;
  /** The time in which its event loop has not been idle, including waits for a core. */
  readonly loopBusyMs: number;
  /** The CPU quota of its container; infinite without one. */
  readonly quotaCores: number;
  /**
   * The cores that other processes have lately left free on its machine. It is 0 if they exhaust its quota,
   * and infinite if they use too little to compete with it.
   */
  readonly spareCores: number;
}

/** @param workUs - the estimated work of the node since its start. Only a simulated source needs it. */
export type CpuSource = (workUs: number) => CpuCounters;

/** A simulated CPU, on which work takes exactly its estimate. It slows nothing down. */
export function modelledCpu(quotaCores: number = Number.POSITIVE_INFINITY): CpuSource {
  return (workUs) => ({
    usedMs: workUs / 1000,
    loopBusyMs: workUs / 1000,
    quotaCores,
    spareCores: Number.POSITIVE_INFINITY,
  });
}
