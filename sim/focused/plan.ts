import { type Random, seededRandom } from "#runtime";
import { type Fault, type FaultKind, planFaults } from "../faults/schedule.ts";
import type { StoreFaultKind } from "../faults/store-faults.ts";
import { planStoreFaults } from "../faults/store-schedule.ts";
import { type Plan, pick } from "../plan.ts";
import { planStoreRun } from "../store-plan.ts";

/** The faults that change leaders, and that leave every disk usable. */
const failoverKinds = ["crash", "isolate", "partition", "pause", "powerLoss", "transferLeader"] as const;

/** Three nodes with the seed's timings, limits and network, and no faults. */
export function basePlan(seed: number, changes: Partial<Plan>): Plan {
  const { initialVersion: _, store: __, ...plan } = planStoreRun(seed);
  return { ...plan, nodes: 3, replicas: 3, wallOffsetMsMax: 5, faultKinds: [], faults: [], ...changes };
}

/**
 * Adds a few faults of one or two kinds that change leaders, and each of `storeKinds` to half of the seeds.
 * @param shards - the number of shards in all keyspaces
 */
export function withFailovers(plan: Plan, shards: number, storeKinds: readonly StoreFaultKind[]): Plan {
  const random = seededRandom(`failovers/${plan.seed}`);
  const faultKinds: FaultKind[] = [...new Set([pick(random, failoverKinds), pick(random, failoverKinds)])];
  const setting = { ...plan, shards, intensity: 1, windowBytes: plan.limits.windowBytes };
  // Longer or more faults would leave the clients of a short run no time in which the cluster serves.
  const failovers = faultKinds
    .flatMap((kind) => planFaults(random.fork(kind), [kind], setting).slice(-1 - random.below(2)))
    .map((fault) => ({
      ...fault,
      atMs: random.below(plan.faultMs * 0.8),
      forMs: Math.min(fault.forMs, plan.timing.electionMaxMs),
    }));
  const kinds = storeKinds.filter((kind) => random.fork(kind).chance(0.5));
  const others = planStoreFaults(random.fork("store faults"), kinds, setting);
  return { ...plan, faultKinds, faults: [...plan.faults, ...failovers, ...others] };
}

/**
 * Jumps of leaders' wall clocks, in half of the seeds. The checks must tolerate a jump, so most are shorter
 * than the times under test. One in five exceeds `max_clock_skew_ms` (R25).
 */
export function planClockJumps(random: Random, shards: number, faultMs: number): Fault[] {
  return Array.from({ length: pick(random, [0, 0, 1, 2]) }, () => ({
    kind: "clockJump",
    atMs: random.below(faultMs),
    forMs: 200 + random.below(2000),
    target: { leaderOf: 1 + random.below(shards) },
    micros: pick(random, [-1, 1]) * pick(random, [50_000, 100_000, 100_000, 200_000, 1_500_000]),
  }));
}
