import { defaultLimits, defaultTiming } from "#raft/host";
import { type Random, seededRandom, VirtualClock } from "#runtime";
import { SimCluster } from "../cluster/cluster.ts";
import { productAssembly } from "../cluster/product-assembly.ts";
import { Driver, finish } from "../driver.ts";
import type { MachinesPlan } from "../plan.ts";
import type { Monitor } from "../probes/monitor.ts";
import type { Trace } from "../probes/trace.ts";

/** A simulated cluster with its clock, random source and probes. */
export interface Simulation {
  readonly cluster: SimCluster;
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly trace: Trace;
  readonly monitor: Monitor;
}

type Shape = Pick<MachinesPlan, "nodes" | "shards" | "partition"> & Partial<MachinesPlan>;

/** In virtual ms. A cluster without faults forms within a tenth of this. */
const formTimeoutMs = 60_000;
const mebibyte = 1024 * 1024;

/**
 * Forms a cluster synchronously.
 * @param wallMs - the approximate initial time of all wall clocks
 */
export function formCluster(seed: number, shape: Shape, wallMs: number): Simulation {
  // Clients read the time from the `Date` header, in whole seconds. A start within a second would therefore
  // make a run depend on more than its seed.
  const clock = new VirtualClock(Math.floor(wallMs / 1_000) * 1_000_000);
  const random = seededRandom(`test/${seed}`);
  const driver = new Driver(false, clock);
  const world = driver.addWorld({
    plan: machinesPlan(shape),
    fewestShards: shape.shards,
    random,
    assembly: productAssembly,
    mutant: undefined,
  });
  const cluster = new SimCluster(world);
  cluster.start();
  // A shard can serve before placement has learnt of all its replicas, and would reject a split or merge.
  const isCreating = (): boolean => cluster.nodes.some(({ process }) => process?.placement()?.isCreating);
  finish(
    driver.until({
      what: "the test cluster forms",
      boundMs: formTimeoutMs,
      everyMs: 5,
      holds: () => cluster.isReady && !isCreating(),
      describe: () => cluster.describeReadiness(),
    }),
  );
  return { cluster, clock, random, trace: world.trace, monitor: world.monitor };
}

/** Production settings on a fast network. */
function machinesPlan(shape: Shape): MachinesPlan {
  return {
    replicas: shape.nodes >= 3 ? 3 : 1,
    statelessRouters: 0,
    timing: defaultTiming,
    limits: { ...defaultLimits, windowBytes: 8 * mebibyte },
    maxPayloadBytes: mebibyte,
    syncMsMax: 0.5,
    driftPpmMax: 0,
    wallOffsetMsMax: 0,
    pollMicrosMax: 20,
    busyShare: 0,
    ...shape,
  };
}
