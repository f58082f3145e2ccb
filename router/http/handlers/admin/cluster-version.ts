import { type Feature, hasFeature, missingFeatureText } from "#proto";
import { Problem } from "../../api/problem.ts";

/**
 * @param subject - names the feature in the message
 * @throws Problem blocked if the cluster's version lacks the feature
 */
export function requireFeature(version: number, feature: Feature, subject: string): void {
  if (hasFeature(version, feature)) return;
  const reason = missingFeatureText(version, feature, `${subject} needs`);
  throw new Problem("blocked", reason, { fields: { blockers: [{ reason }] } });
}
