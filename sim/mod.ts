/**
 * The simulator's entry point for other modules' tests: seeded runs of a whole cluster, and the mutants.
 * @module
 */

export { productAssembly } from "./cluster/product-assembly.ts";
export { ModelledCluster } from "./convergence/model/cluster.ts";
export type { Fault } from "./faults/schedule.ts";
export { focuses } from "./focused/mod.ts";
export { experiments, hunt, type Mutant, mutants } from "./mutants/mod.ts";
export { noCalls, type Plan, planRun } from "./plan.ts";
export { describeFailure } from "./report.ts";
export { runSeed } from "./run.ts";
export { planStoreRun } from "./store-plan.ts";
export { ApplicationLoad } from "./workload/application-load.ts";
