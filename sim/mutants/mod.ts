/**
 * Mutants, which are deliberate bugs, and the search that shows that the checks catch them.
 * @module
 */
import { convergenceExperiments } from "../convergence/mutants.ts";
import { focusedExperiments } from "../focused/mod.ts";
import { foundingExperiments } from "../founding/mutants.ts";
import { commitMutants } from "./commit-mutants.ts";
import { coordinatorMutants } from "./coordinator-mutants.ts";
import { coreMutants } from "./core-mutants.ts";
import { crossShardSessionMutants } from "./cross-shard-session-mutants.ts";
import { diskHealthMutants } from "./disk-health-mutants.ts";
import { fetchMutants } from "./fetch-mutants.ts";
import { historyMutants } from "./history-mutants.ts";
import { type Experiment, experimentOf } from "./hunt.ts";
import { journalMutants } from "./journal-mutants.ts";
import { leaseMutants } from "./lease-mutants.ts";
import { lineageMutants } from "./lineage-mutants.ts";
import { lockMutants } from "./lock-mutants.ts";
import { mergeMutants } from "./merge-mutants.ts";
import type { Mutant } from "./mutant.ts";
import { pastMutants } from "./past-mutants.ts";
import { reshapeMutants } from "./reshape-mutants.ts";
import { scrubMutants } from "./scrub-mutants.ts";
import { serviceMutants } from "./service-mutants.ts";
import { sessionMutants } from "./session-mutants.ts";
import { snapshotMutants } from "./snapshot-mutants.ts";
import { stateMutants } from "./state-mutants.ts";
import { storageMutants } from "./storage-mutants.ts";
import { txnMutants } from "./txn-mutants.ts";

export { hunt, sharingControls } from "./hunt.ts";
export type { Mutant, MutantSite } from "./mutant.ts";

export const mutants: readonly Mutant[] = [
  ...storageMutants,
  ...journalMutants,
  ...fetchMutants,
  ...coreMutants,
  ...stateMutants,
  ...scrubMutants,
  ...reshapeMutants,
  ...mergeMutants,
  ...txnMutants,
  ...lockMutants,
  ...commitMutants,
  ...coordinatorMutants,
  ...sessionMutants,
  ...crossShardSessionMutants,
  ...snapshotMutants,
  ...leaseMutants,
  ...historyMutants,
  ...pastMutants,
  ...serviceMutants,
  ...diskHealthMutants,
  ...lineageMutants,
];

/** Every mutant, including those of focused runs, of the first start and of the convergence check. */
export const experiments: readonly Experiment[] = [
  ...mutants.map(experimentOf),
  ...focusedExperiments,
  ...foundingExperiments,
  ...convergenceExperiments,
];
