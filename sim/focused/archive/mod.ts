/**
 * R80 to R82: archivers, a faulty store, and a standby with its replayers, beside a cluster under faults.
 * @module
 */
import type { Focus } from "../run.ts";
import { Drill } from "./drill.ts";
import { archiveMutants } from "./mutants.ts";
import { planArchive, planSource } from "./plan.ts";

export const archive: Focus = {
  name: "archive",
  plan: planSource,
  phases: (run) => new Drill(run, planArchive(run.plan.seed)).play(),
  mutants: archiveMutants,
};
