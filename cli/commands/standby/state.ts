import { BackupError, describeStatus, fetchStatus } from "#backup";
import type { Context } from "../../command.ts";
import { environmentOf } from "../backup/environment.ts";

/** The state of a cluster that reports being a standby, or why it cannot be read. */
export function statusText(context: Context): Promise<string> {
  return fetchStatus(environmentOf(context).cluster).then(describeStatus, (error: unknown) => {
    if (error instanceof BackupError) return `rejects writes; its position is unknown: ${error.message}`;
    throw error;
  });
}
