/**
 * Offline recovery of a cluster that has lost its quorum (R43): survey the disks, plan, apply.
 * @module
 */
export { readIdentity, writeIdentity } from "../identity/identity.ts";
export { applyRecovery, timeOf } from "./apply.ts";
export { nameOf, planRecovery, type Recovery, RecoveryError, type ShardPlan } from "./plan.ts";
export { salvageRows, storedKeyspaceIds } from "./salvage.ts";
export {
  hasLostRows,
  keyspaceOfShard,
  planKeyspaceRows,
  planShards,
  readablePlacement,
  type SalvagePlan,
} from "./salvage-parts.ts";
export { type Survey, surveyOf } from "./survey.ts";
