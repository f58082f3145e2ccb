import { type Feature, hasFeature, missingFeatureText } from "#proto";
import type { PlacementState } from "../../state/state.ts";
import { AdminError } from "./parameters.ts";

/**
 * Rejects a request that an older node could not apply (R11).
 * @param subject - the start of the message, with its verb: "a scrub needs"
 * @throws AdminError blocked if the cluster's version lacks the feature
 */
export function requireVersion({ cluster }: PlacementState, feature: Feature, subject: string): void {
  const version = cluster?.version ?? 1;
  if (hasFeature(version, feature)) return;
  const reason = missingFeatureText(version, feature, subject);
  throw new AdminError("blocked", reason, { blockers: [{ reason }] });
}
