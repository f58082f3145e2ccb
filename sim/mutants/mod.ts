/**
 * Deliberate bugs and the search that shows them caught.
 * @module
 */
import { coreMutants } from "./core-mutants.ts";
import { sicknessMutants } from "./disk-health-mutants.ts";
import { historyMutants } from "./history-mutants.ts";
import { journalMutants } from "./journal-mutants.ts";
import { lineageMutants } from "./lineage-mutants.ts";
import { mergeMutants } from "./merge-mutants.ts";
import type { Mutant } from "./mutant.ts";
import { reshapeMutants } from "./reshape-mutants.ts";
import { serviceMutants } from "./service-mutants.ts";
import { stateMutants } from "./state-mutants.ts";
import { storageMutants } from "./storage-mutants.ts";
import { programMutants } from "./txn-mutants.ts";

export { type HuntOptions, hunt } from "./hunt.ts";
export type { Mutant, Place } from "./mutant.ts";

export const mutants: readonly Mutant[] = [
  ...storageMutants,
  ...journalMutants,
  ...coreMutants,
  ...stateMutants,
  ...reshapeMutants,
  ...mergeMutants,
  ...programMutants,
  ...historyMutants,
  ...serviceMutants,
  ...sicknessMutants,
  ...lineageMutants,
];
