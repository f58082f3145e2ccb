/**
 * The simulator's entry point for other modules' tests: the history recorder, the linearizability checker, and seeded
 * runs of a whole cluster.
 * @module
 */

export {
  type Call,
  type CallResponse,
  describeOperation,
  History,
  type HistoryCondition,
  isRead,
  type Moment,
  type Operation,
} from "./checker/history.ts";
export { type CheckOptions, checkRegister, type Verdict } from "./checker/linearizability.ts";
export { Violation } from "./checker/violation.ts";
export type { Assembly, NodeParts, ProcessParts } from "./cluster/assembly.ts";
export { productAssembly } from "./cluster/product-assembly.ts";
export { type Fault, type FaultKind, faultKinds } from "./faults/schedule.ts";
export { hunt, type Mutant, mutants } from "./mutants/mod.ts";
export { noCalls, type Plan, planRun } from "./plan.ts";
export { describeFailure, describePlan } from "./report.ts";
export { type RunOptions, type RunResult, runSeed } from "./run.ts";
export { planMixedRun, planStoreRun } from "./store-plan.ts";
