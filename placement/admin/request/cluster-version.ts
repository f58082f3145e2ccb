import type { PlacementState } from "../../state/state.ts";
import { AdminError } from "./parameters.ts";

/**
 * Rejects a request that an older node could not apply (R11).
 * @param subject - the start of the message, with its verb: "a scrub needs"
 * @throws AdminError blocked if the cluster's version is below `since`
 */
export function requireVersion({ cluster }: PlacementState, since: number, subject: string): void {
  const version = cluster?.version ?? 1;
  if (version >= since) return;
  const reason = `${subject} cluster version ${since}, but the cluster is at version ${version}: upgrade every node and router first`;
  throw new AdminError("blocked", reason, { blockers: [{ reason }] });
}
