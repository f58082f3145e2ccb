import { Worker } from "node:worker_threads";

/** What the watchdog's thread receives. Each array is one shared number. */
export interface Watched {
  /** The number of runs that have started. */
  readonly runs: Int32Array;
  /** The seed of the latest run. */
  readonly seed: Int32Array;
  readonly afterMs: number;
}

/**
 * Starts a watchdog that prints the seed and kills the process if a run uses more CPU time than `afterMs`. An
 * infinite loop inside one event never returns to the event counter, so a separate thread must detect it. The
 * thread cannot locate the loop; replay the seed under `node --cpu-prof` for that.
 * @returns a function to call at the start of each run
 */
export function watchRuns(afterMs: number): (seed: number) => void {
  const sharedNumber = (): Int32Array => new Int32Array(new SharedArrayBuffer(4));
  const watched: Watched = { runs: sharedNumber(), seed: sharedNumber(), afterMs };
  new Worker(new URL("main-watchdog-worker.js", import.meta.url), { workerData: watched }).unref();
  return (seed) => {
    Atomics.store(watched.seed, 0, seed);
    Atomics.add(watched.runs, 0, 1);
  };
}
