import { type Feature, gates, hasFeature } from "#proto";
import { Problem } from "../../api/problem.ts";

/**
 * @param subject - names the feature in the message
 * @throws Problem blocked if the cluster's version lacks the feature
 */
export function requireFeature(version: number, feature: Feature, subject: string): void {
  if (hasFeature(version, feature)) return;
  const reason = `${subject} needs cluster version ${gates[feature]}, but the cluster is at version ${version}: upgrade every node and router first`;
  throw new Problem("blocked", reason, { fields: { blockers: [{ reason }] } });
}
