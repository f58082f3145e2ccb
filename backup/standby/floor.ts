import { keyspaceNamesOf } from "../base/cluster.ts";
import type { Environment } from "../base/environment.ts";
import { BackupError } from "../base/errors.ts";
import { RevisionFloor } from "../restore/revision-floor.ts";
import type { Status } from "./state.ts";

/**
 * Before a promotion, makes later revisions exceed the source's although the standby's clock is behind (R95).
 * A failover matters more, so a failure is a warning.
 */
export async function raiseAbovePosition(context: Environment, { position, time }: Status): Promise<void> {
  if (position?.time === undefined || position.time <= time) return;
  const floor = new RevisionFloor(context);
  try {
    await floor.checkReplacing(position.time);
    await floor.raise(await keyspaceNamesOf(context.cluster));
    floor.warnOnce();
  } catch (error) {
    if (!(error instanceof BackupError)) throw error;
    context.log(`warning: new revisions may be below those of the source: ${error.message}`);
  }
}
