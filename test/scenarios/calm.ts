import { type Fault, noCalls, type Plan, planRun } from "#sim";

/**
 * A plan without random choices: three nodes, a few keys, moderate timings and a reliable network. A scenario
 * overrides only what matters to it, so it keeps its meaning when the generator of plans changes.
 */
export function calmPlan(changes: Partial<Plan> = {}): Plan {
  return {
    ...planRun(1),
    nodes: 3,
    replicas: 3,
    shards: 2,
    partition: "hash",
    statelessRouters: 0,
    clients: 4,
    keys: 3,
    counters: 0,
    pairs: 0,
    watchers: 0,
    narrowWatchers: 0,
    idShare: 0,
    valueBytesMax: 100,
    thinkMsMax: 20,
    callTimeoutMs: 1000,
    mix: {
      ...noCalls,
      put: 3,
      conditionalPut: 2,
      delete: 1,
      conditionalDelete: 1,
      get: 3,
      leaderGet: 1,
      staleGet: 1,
    },
    timing: {
      tickMs: 12.5,
      heartbeatMs: 25,
      electionMinMs: 150,
      electionMaxMs: 300,
      leaseMs: 50,
      quiesceAfterMs: 100,
      readRetryMs: 75,
      slowWriteMs: 250,
      slowSyncMs: 25,
    },
    limits: {
      compactLogBytes: 8000,
      compactCapBytes: 32_000,
      snapshotChunkBytes: 1000,
      maxEntriesBytesPerMessage: 20_000,
      maxInflightMessages: 8,
      sliceRows: 20,
      windowBytes: 8 * 1024 * 1024,
    },
    maxPayloadBytes: 1024 * 1024,
    network: { delayMsMin: 0.1, delayMsMax: 0.5, loss: 0, duplicate: 0, duplicateLateMs: 0, reorder: 0 },
    syncMsMax: 0.5,
    driftPpmMax: 0,
    wallOffsetMsMax: 0,
    pollMicrosMax: 20,
    faultMs: 4000,
    early: false,
    downAfterMs: undefined,
    faultKinds: [],
    faults: [],
    ...changes,
  };
}

/** The seeds of a scenario: the first, or with the variable `SEEDS` that many, up to `countMax`. */
export function seedsUpTo(countMax: number): number[] {
  const count = Math.min(countMax, Number(process.env["SEEDS"] ?? 1));
  return Array.from({ length: count }, (_, i) => i + 1);
}

/** Repeats a fault periodically, so that a few seeds hit it at many different moments. */
export function every(everyMs: number, untilMs: number, make: (atMs: number, i: number) => Fault): Fault[] {
  const count = Math.floor(untilMs / everyMs);
  return Array.from({ length: count }, (_, i) => make(100 + i * everyMs, i));
}
