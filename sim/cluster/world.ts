import type { Random, VirtualClock } from "#runtime";
import type { SimNetwork } from "#transport/testing";
import type { Mutant } from "../mutants/mutant.ts";
import type { MachinesPlan } from "../plan.ts";
import type { Monitor } from "../probes/monitor.ts";
import type { Trace } from "../probes/trace.ts";
import type { Assembly } from "./assembly.ts";

/** What all machines of a run share. */
export interface World {
  readonly plan: MachinesPlan;
  /** Shards that there are at least, once all have been made. */
  readonly fewestShards: number;
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly network: SimNetwork;
  readonly trace: Trace;
  readonly monitor: Monitor;
  readonly assembly: Assembly;
  /** A deliberate bug, to see it caught. */
  readonly mutant: Mutant | undefined;
}

/** NATS subjects carry it. */
export const clusterName = "sim";
