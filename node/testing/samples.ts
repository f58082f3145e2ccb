import type { ActivitySample } from "#proto";

/** The sample of a process that has done and used nothing. */
export function idleSample(atMs: number): ActivitySample {
  const resources = {
    cpu: 0,
    loopBusy: 0,
    loopDelayMeanMs: 0,
    loopDelayMaxMs: 0,
    residentBytes: 0,
    heapBytes: 0,
  };
  return { atMs, reads: 0, writes: 0, errors: 0, cacheHits: 0, cacheMisses: 0, latencies: [], resources };
}
