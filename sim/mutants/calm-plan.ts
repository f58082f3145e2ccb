import type { Fault } from "../faults/schedule.ts";
import { noCalls, type Plan, timingOf } from "../plan.ts";

/**
 * The plan from which every mutant starts: three nodes, one shard, light load and no faults. The seed changes
 * only the schedule, so all seeds are about equally likely to expose a mutant, whatever the generator of
 * plans does.
 */
export function calmPlan(seed: number): Plan {
  return {
    seed,
    nodes: 3,
    replicas: 3,
    shards: 1,
    partition: "hash",
    statelessRouters: 0,
    clients: 3,
    keys: 3,
    counters: 0,
    pairs: 0,
    watchers: 0,
    narrowWatchers: 0,
    idShare: 0,
    sessionShare: 0,
    valueBytesMax: 16,
    thinkMsMax: 50,
    callTimeoutMs: 1000,
    mix: { ...noCalls, put: 3, get: 2 },
    timing: timingOf(1),
    limits: {
      compactLogBytes: 1_000_000,
      compactCapBytes: 4_000_000,
      snapshotChunkBytes: 256 * 1024,
      maxEntriesBytesPerMessage: 2 * 1024 * 1024,
      maxInflightMessages: 256,
      sliceRows: 1000,
      windowBytes: 8 * 1024 * 1024,
    },
    maxPayloadBytes: 1024 * 1024,
    network: { delayMsMin: 0.1, delayMsMax: 0.5, loss: 0, duplicate: 0, duplicateLateMs: 0, reorder: 0 },
    syncMsMax: 1,
    driftPpmMax: 0,
    wallOffsetMsMax: 0,
    pollMicrosMax: 20,
    busyShare: 0.3,
    faultMs: 1000,
    early: false,
    downAfterMs: undefined,
    faultKinds: [],
    faults: [],
  };
}

export type Untimed<F = Fault> = F extends Fault ? Omit<F, "atMs"> : never;

/** Repeats a fault `count` times. */
export function every(everyMs: number, fromMs: number, count: number, make: (i: number) => Untimed): Fault[] {
  return Array.from({ length: count }, (_, i) => ({ ...make(i), atMs: fromMs + i * everyMs }));
}
