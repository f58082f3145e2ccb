import type { Random, VirtualClock } from "#runtime";
import type { SimNetwork } from "#transport/testing";
import type { Mutant } from "../mutants/mutant.ts";
import type { MachinesPlan } from "../plan.ts";
import type { Monitor } from "../probes/monitor.ts";
import type { Trace } from "../probes/trace.ts";
import type { Assembly } from "./assembly.ts";

/** The environment that all machines of a run share. */
export interface World {
  readonly plan: MachinesPlan;
  /** The minimum number of shards once the cluster has formed. */
  readonly fewestShards: number;
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly network: SimNetwork;
  readonly trace: Trace;
  readonly monitor: Monitor;
  readonly assembly: Assembly;
  /** The deliberate bug to inject, if any. */
  readonly mutant: Mutant | undefined;
}

/** Appears in NATS subjects. */
export const clusterName = "sim";
