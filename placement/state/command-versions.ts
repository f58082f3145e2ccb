import { type Feature, hasFeature, missingFeatureText, type StoredToken } from "#proto";
import type { Command } from "./commands.ts";

/**
 * Returns the reason why a command may not be proposed yet, or undefined if it may. Below its gate, some
 * member could not apply the command and would have to stop (R11).
 */
export function checkClusterVersion(command: Command, clusterVersion: number): string | undefined {
  const gate = gateOf(command);
  if (gate === undefined || hasFeature(clusterVersion, gate.feature)) return undefined;
  return missingFeatureText(clusterVersion, gate.feature, `${gate.subject} needs`);
}

/**
 * Names what a command uses that the previous release lacks. A new command, setting or meaning needs a case
 * here, with a gate at the `supportedClusterVersion` of the build that introduces it.
 */
function gateOf(command: Command): { readonly subject: string; readonly feature: Feature } | undefined {
  const backupRole = { subject: "the role backup", feature: "backupRole" } as const;
  switch (command.name) {
    case "once":
    case "audit":
      return command.command && gateOf(command.command);
    case "node.failed":
      return { subject: command.name, feature: "nodeFailures" };
    case "config.set": {
      // An older build would drop the setting from the command.
      const subject = "max_idempotency_keys_per_shard";
      return subject in command.changes ? { subject, feature: "lastingKeys" } : undefined;
    }
    case "token.put":
      return hasBackupRole(command.token) ? backupRole : undefined;
    case "tokens.import":
      return command.tokens.some(hasBackupRole) ? backupRole : undefined;
    case "job.begin": {
      const hasSplits = command.job.tasks.some(({ action }) => action === "split");
      return hasSplits ? { subject: "a job with splits", feature: "plannedParts" } : undefined;
    }
    default:
      return undefined;
  }
}

function hasBackupRole({ grants }: StoredToken): boolean {
  return grants.some(({ role }) => role === "backup");
}
